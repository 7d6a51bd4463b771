apiVersion: v2
name: rubellite
description: A highly available group of Redis-compatible servers behind one Service
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.30.0-0"
