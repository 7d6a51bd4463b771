apiVersion: v2
name: rubellite-operator
description: Runs Redis-compatible servers, Sentinel groups and clusters from Rubellite resources
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.30.0-0"
