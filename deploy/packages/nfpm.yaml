# The .deb and the .rpm; release.sh sets the variables. Modes are spelled out, or the umask of a checkout would decide.
name: sluice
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
  distributed time-series ingestion cluster for devices
  A node with an MQTT broker and an HTTP API, and the command line for its cluster.
recommends: [ca-certificates]
overrides:
  deb: {depends: [passwd]}
  rpm: {depends: [/usr/sbin/useradd]}
rpm:
  buildhost: reproducible
scripts:
  postinstall: deploy/packages/postinstall.sh
  preremove: deploy/packages/preremove.sh
  postremove: deploy/packages/postremove.sh

# /etc/sluice/sluice.yaml is not among them. As a file of the package, every change of the example would stop an
# upgrade with dpkg's question which version to keep.
contents:
  - {src: "${BINARY}", dst: /usr/bin/sluice, expand: true, file_info: {mode: 0755}}
  - {src: deploy/sluice.service, dst: /usr/lib/systemd/system/sluice.service, file_info: {mode: 0644}}
  - {dst: /usr/share/sluice, type: dir, file_info: {mode: 0755}}
  - {src: deploy/sluice.yaml, dst: /usr/share/sluice/sluice.yaml, file_info: {mode: 0644}}
  - {dst: /usr/share/sluice/examples, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/sluice/examples/settings, type: dir, file_info: {mode: 0755}}
  - {src: examples/settings/*.yaml, dst: /usr/share/sluice/examples/settings/, file_info: {mode: 0644}}
  - {src: deploy/packages/needrestart.conf, dst: /etc/needrestart/conf.d/sluice.conf, type: config|noreplace, packager: deb, file_info: {mode: 0644}}
  - {src: "${NOTICES}", dst: /usr/share/sluice/NOTICES, expand: true, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/sluice/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/licenses/sluice/LICENSE, type: license, packager: rpm, file_info: {mode: 0644}}
