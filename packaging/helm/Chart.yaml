apiVersion: v2
name: troupe
description: A cluster of Troupe nodes with TLS and tokens, its workers, and its continuous backup
type: application
version: 0.25.0
appVersion: 0.25.0
kubeVersion: ">=1.28.0-0"
