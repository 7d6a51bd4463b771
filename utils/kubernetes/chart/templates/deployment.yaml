{{- $image := required "Set image to the name of the image from utils/container/build" .Values.image }}
{{- $labels := dict "app.kubernetes.io/name" "rubellite-operator" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- $pod := dict }}
{{- with .Values.imagePullSecrets }}{{ $_ := set $pod "imagePullSecrets" . }}{{ end }}
{{- if .Values.openShift }}{{ $_ := set $pod "securityContext" (dict "fsGroup" nil) }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-operator
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  # One is enough, because failover does not need the operator.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      serviceAccountName: {{ .Release.Name }}-operator
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: {{ quote $image }}
          command: [rubellite-operator]
          args:
            - --image
            - {{ quote $image }}
            - --cluster-domain
            - {{ quote .Values.clusterDomain }}
            - --pod-template
            - {{ dict "spec" $pod | toJson | quote }}
            - --metrics-port
            - "9121"
            {{- with .Values.watchNamespace }}
            - --namespace
            - {{ quote . }}
            {{- end }}
          env:
            # An emptyDir would keep `kubectl drain` from evicting the pod.
            - {name: TMPDIR, value: /dev/shm}
          ports:
            - {name: metrics, containerPort: 9121}
          startupProbe: {httpGet: {path: /healthz, port: metrics}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 120}
          livenessProbe: {httpGet: {path: /healthz, port: metrics}, timeoutSeconds: 10, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /readyz, port: metrics}, timeoutSeconds: 10}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
