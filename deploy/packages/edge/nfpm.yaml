# The .deb of the edge agent; release.sh sets the variables.
name: sluice-edge
version: ${PACKAGE_VERSION}
version_schema: none
release: "1"
arch: ${ARCH}
section: net
priority: optional
maintainer: Sluice <https://github.com/sluice-iot/sluice/issues>
homepage: https://github.com/sluice-iot/sluice
license: Apache-2.0
description: |-
  store-and-forward agent for Sluice
  Stores a site's telemetry on a gateway, and forwards it to a cluster exactly once.
depends: [passwd]
recommends: [ca-certificates]
scripts:
  postinstall: deploy/packages/edge/postinstall.sh
  preremove: deploy/packages/edge/preremove.sh
  postremove: deploy/packages/edge/postremove.sh

# postinstall.sh creates /etc/sluice-edge/edge.yaml. As a conffile, it would stop unattended upgrades with a question.
contents:
  - {src: "${BINARY}", dst: /usr/bin/sluice-edge, expand: true, file_info: {mode: 0755}}
  - {src: deploy/packages/edge/sluice-edge.service, dst: /usr/lib/systemd/system/sluice-edge.service, file_info: {mode: 0644}}
  - {dst: /usr/share/sluice-edge, type: dir, file_info: {mode: 0755}}
  - {src: deploy/packages/edge/edge.yaml, dst: /usr/share/sluice-edge/edge.yaml, file_info: {mode: 0644}}
  - {src: "${NOTICES}", dst: /usr/share/sluice-edge/NOTICES, expand: true, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/sluice-edge/copyright, file_info: {mode: 0644}}
