apiVersion: v2
name: geomq
description: Regions of geomq, an active-active, multi-region messaging service
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.27.0-0"
