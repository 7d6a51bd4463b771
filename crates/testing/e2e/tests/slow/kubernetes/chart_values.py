"""What the group's chart renders from its values. These scenarios start no pod."""

import base64
import json
import math
import re
from typing import Any

from kube import IMAGE, run
from release import CHART, image, refused

BASE = {"image": image(IMAGE), "auth": {"password": "hunter2"}}
SELECTOR = {"app.kubernetes.io/name": "rubellite", "app.kubernetes.io/instance": "values", "app.kubernetes.io/component": "member"}


def render(**values: object) -> str:
    """The release's name differs from that of the guide, which runs in the same namespace."""
    return run("helm", "template", "values", CHART, "-f-", stdin=json.dumps(BASE | values))


def objects(**values: object) -> dict[str, Any]:
    """By kind and name, as the API server would store them."""
    text, found = run("kubectl", "create", "--dry-run=server", "-ojson", "-f-", stdin=render(fullnameOverride="values", **values)), {}
    while text := text.lstrip():
        it, end = json.JSONDecoder().raw_decode(text)
        found[f"{it['kind']}/{it['metadata']['name']}"], text = it, text[end:]
    return found


def pod(**values: object) -> Any:
    return objects(**values)["StatefulSet/values"]["spec"]["template"]["spec"]


def chart_template() -> None:
    plain, encoded = render(), base64.b64encode(b"hunter2").decode()
    assert plain == render() and "hunter2" not in plain
    (secret,) = (part for part in plain.split("\n---") if "\nkind: Secret" in part)
    assert secret.split("\ndata:")[1].split() == ['"password":', f'"{encoded}"']
    values: dict[str, Any] = {
        "auth": {"existingSecret": "auth", "aclUsers": {name: {"permissions": "+get ~*"} for name in "abcdef"}},
        "tls": {"enabled": True, "existingSecret": "tls"},
        "archive": {"url": "s3://backups", "existingSecret": "s3"},
        "metrics": {"enabled": True, "podMonitor": {"enabled": True}},
        "podAntiAffinityPreset": "hard",
        "replicaCount": 5,
    }
    full = render(**values)
    assert full == render(**values)
    kinds = {line[6:] for line in full.splitlines() if line.startswith("kind: ")}
    assert kinds == {"ConfigMap", "PodDisruptionBudget", "PodMonitor", "Service", "StatefulSet"}
    assert '"r:20270102"' in render(image={"repository": "r", "tag": 20270102})
    bad: list[tuple[dict[str, Any], str]] = [
        ({"auth": {}}, "Set auth.password or auth.existingSecret"),
        ({"auth": {"pasword": "x"}}, "pasword"),
        ({"auth": {"password": "x", "existingSecret": "x"}}, "all passwords come from that Secret"),
        ({"auth": {"password": "x", "aclUsers": {"app": {"permissions": "+get"}}}}, "Set auth.aclUsers.app.password"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get nopass"}}}}, "must not set or remove passwords"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"password": {"permissions": "+get"}}}}, "Two users"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"_member": {"permissions": "+get"}}}}, "_member"),
        ({"image": {}}, "Set image.repository"),
        ({"replicas": 3}, "replicas"),
        ({"replicaCount": 2}, "replicaCount"),
        ({"maxmemoryPercent": 100}, "maxmemoryPercent"),
        ({"resources": {"limits": {"memory": "512m"}}}, "memory"),
        ({"persistence": {"size": "0Gi"}}, "size"),
        ({"fullnameOverride": "x" * 53}, "at most 52"),
        ({"tls": {"enabled": True}}, "tls.existingSecret"),
        ({"archive": {"url": "file:///data"}}, "url"),
        ({"commonConfiguration": "hz 20\n AppendOnly no"}, "must not set AppendOnly"),
        ({"commonConfiguration": "maxmemory 8gb"}, "maxmemory follows"),
        ({"commonConfiguration": "durability-min-copies 3"}, "below replicaCount"),
        ({"commonConfiguration": 'rename-command CONFIG ""'}, "instead of renaming"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get (+@all ~x)"}}}}, "A selector"),
        ({"auth": {"existingSecret": "x", "aclUsers": {"app": {"permissions": "+get", "passwordKey": "password.previous"}}}}, "reserved"),
        ({"archive": {"url": "s3://backups", "path": "../other"}}, "path"),
        ({"resources": {"limits": {"memory": "1M"}}}, "memory"),
        ({"preStopSeconds": 110}, "hand over"),
        ({"extraEnvVars": [{"name": "USERS", "value": "x"}]}, "must not set USERS"),
        ({"extraEnvVars": [{"name": "A", "value": 1}]}, "value"),
        ({"extraVolumes": [{"name": "data"}]}, "its own volume data"),
        ({"extraVolumeMounts": [{"name": "ca", "mountPath": "/ca"}]}, "which extraVolumes lacks"),
        ({"extraVolumes": [{"name": "ca"}], "extraVolumeMounts": [{"name": "ca", "mountPath": "/data/"}]}, "must not cover"),
        ({"affinity": {"nodeAfinity": {}}}, "nodeAfinity"),
        ({"networkPolicy": {"clients": [{"matchLabels": {"app": "shop"}}]}}, "matchLabels"),
    ]
    for values, reason in bad:
        with refused(reason):
            render(**values)


def chart_global() -> None:
    def used(shared: dict[str, Any], **values: object) -> tuple[str, list[str], str | None]:
        spec = objects(**{"global": shared}, **values)["StatefulSet/values"]["spec"]
        pod, claim = spec["template"]["spec"], spec["volumeClaimTemplates"][0]["spec"]
        return pod["containers"][0]["image"], [it["name"] for it in pod.get("imagePullSecrets", [])], claim.get("storageClassName")

    shared = {"imageRegistry": "mirror.test", "imagePullSecrets": ["a", {"name": "b"}], "defaultStorageClass": "slow", "other": 1}
    assert used({}) == (IMAGE, [], None)
    assert used(shared, image=image("shop/rubellite:1")) == ("mirror.test/shop/rubellite:1", ["a", "b"], "slow")
    assert used(shared | {"storageClass": "fast"}) == (IMAGE, ["a", "b"], "fast")
    assert used({"storageClass": "-"}) == (IMAGE, [], "")
    own = {"image": image("own.test/rubellite:1"), "imagePullSecrets": [{"name": "b"}], "persistence": {"storageClass": "own"}}
    assert used(shared, **own) == ("own.test/rubellite:1", ["b", "a"], "own")


def chart_labels() -> None:
    plain = objects()["StatefulSet/values"]["spec"]
    found = objects(commonLabels={"team": "shop", "app.kubernetes.io/name": "other"}, networkPolicy={"enabled": True})
    spec = found["StatefulSet/values"]["spec"]
    assert all(it["metadata"]["labels"] == SELECTOR | {"team": "shop"} for it in [*found.values(), spec["template"]])
    # These are immutable, and the Services must still find the old pods during a rollout.
    assert all(spec[field] == plain[field] for field in ("selector", "volumeClaimTemplates"))
    assert found["Service/values"]["spec"]["selector"] == found["Service/values-headless"]["spec"]["selector"] == SELECTOR


def chart_affinity() -> None:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    nodes = {required: {"nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}}
    term = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "batch"}}}
    (preset,) = pod(podAntiAffinityPreset="hard")["affinity"]["podAntiAffinity"][required]
    found = pod(podAntiAffinityPreset="hard", affinity={"nodeAffinity": nodes, "podAntiAffinity": {required: [term]}})["affinity"]
    assert found == {"nodeAffinity": nodes, "podAntiAffinity": {required: [preset, term]}}

    def is_spread(**values: object) -> bool:
        return "DoNotSchedule" in run("helm", "install", "values", CHART, "--dry-run=server", "-f-", stdin=json.dumps(BASE | values))

    assert is_spread() and not is_spread(podAntiAffinityPreset="soft") and "DoNotSchedule" not in render()


def chart_network_policy() -> None:
    """The test cluster enforces no policy, so this compares its rules with the pod's ports."""

    def rules(metrics: bool = False, **policy: object) -> list[tuple[Any, set[int]]]:
        spec = objects(networkPolicy={"enabled": True, **policy}, metrics={"enabled": metrics})["NetworkPolicy/values"]["spec"]
        assert spec["podSelector"] == {"matchLabels": SELECTOR} and spec["policyTypes"] == ["Ingress"]
        return [(rule["from"], {it["port"] for it in rule["ports"]}) for rule in spec["ingress"]]

    assert "NetworkPolicy" not in render()
    for kind, expected in ("LoadBalancer", "Local"), ("ClusterIP", None):
        service = objects(service={"type": kind, "externalTrafficPolicy": "Local"})["Service/values"]
        assert service["spec"].get("externalTrafficPolicy") == expected
    ports = {it["containerPort"] for it in pod()["containers"][0]["ports"]}
    members, shop, prometheus = ([{"podSelector": {"matchLabels": labels}}] for labels in (SELECTOR, {"app": "shop"}, {"app": "prometheus"}))
    assert rules() == [(members, ports), ([{"podSelector": {}}], ports - {9121})]
    assert rules(metrics=True)[2:] == [([{"namespaceSelector": {}}], {9121})]
    assert rules(clients=shop, metricsClients=prometheus) == [(members, ports), (shop, ports - {9121}), (prometheus, {9121})]


def chart_sizes() -> None:
    """The rules of "Size the memory" and "Size the disks" in the production guide."""

    def install(limit: str, **values: object) -> str:
        values = BASE | {"fullnameOverride": "values", "resources": {"limits": {"memory": limit}}} | values
        return run("helm", "install", "values", CHART, "--dry-run=server", "-f-", stdin=json.dumps(values))

    for limit, size in ("512Mi", 512 << 20), ("1Gi", 1 << 30), ("1.5G", 1.5e9), ("4Gi", 4 << 30), ("16Gi", 16 << 30), ("1Ti", 1 << 40):
        text = install(limit)
        percent, volume = (int(re.findall(pattern, text)[0]) for pattern in (r' MAXMEMORY_PERCENT, value: "(\d+)"', r"storage: (\d+)Gi"))
        maxmemory = size * percent / 100
        assert 1.25 * maxmemory + 400e6 <= size and (percent == 75 or 1.25 * (maxmemory + size / 100) + 400e6 > size), limit
        assert volume == max(8, math.ceil(4 * maxmemory / (1 << 30))) and "WARNING" not in text, limit
    assert "killed for memory" in install("256Mi")
    assert "set maxmemoryPercent to 50" in install("1Gi", maxmemoryPercent=75)
    assert "They need 48Gi" in install("16Gi", persistence={"size": "8Gi"})
    unlimited = install("1Gi", resources={"limits": None})
    assert "MEMORY_LIMIT, valueFrom" not in unlimited and "storage: 8Gi" in unlimited and "WARNING" not in unlimited


ALL = [chart_template, chart_global, chart_labels, chart_affinity, chart_network_policy, chart_sizes]
