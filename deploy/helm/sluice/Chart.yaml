apiVersion: v2
name: sluice
description: A distributed time-series ingestion cluster for devices, over three zones
type: application
version: 1.4.0
appVersion: 1.4.0
kubeVersion: ">=1.31.0-0"
home: https://github.com/sluice-iot/sluice
keywords: [mqtt, iot, time-series]
