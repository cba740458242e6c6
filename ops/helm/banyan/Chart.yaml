apiVersion: v2
name: banyan
description: A clustered database of current state, over MQTT and HTTP
type: application
version: 0.7.0
appVersion: 0.7.0
# For the `sleep` action of a preStop hook: the image has no shell.
kubeVersion: ">= 1.30.0-0"
keywords: [mqtt, database, iot]
