# The .deb and the .rpm. deploy/release sets the variables; $FILES is its staging directory.
name: geomq
version: $VERSION
arch: $ARCH
section: net
maintainer: The geomq authors <geomq@localhost>
description: |
  Messaging service for several regions at once
  Producers publish in the region next to them, and every region has a copy of
  every log at the same offsets. Any NATS client works unchanged.
license: Apache-2.0
scripts:
  preinstall: deploy/packages/before-install
  postinstall: deploy/packages/after-install
  preremove: deploy/packages/before-remove
  postremove: deploy/packages/after-remove
recommends: [ca-certificates]
deb:
  predepends: [passwd]
rpm:
  buildhost: localhost
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
contents:
  - {src: $FILES/linux_$ARCH/geomq, dst: /usr/bin/geomq, expand: true}
  - {src: deploy/systemd/geomq.service, dst: /usr/lib/systemd/system/geomq.service, file_info: {mode: 0644}}
  - {src: deploy/systemd/geomq-gateway.service, dst: /usr/lib/systemd/system/geomq-gateway.service, file_info: {mode: 0644}}
  - {src: deploy/packages/modules-load.conf, dst: /usr/lib/modules-load.d/geomq.conf, file_info: {mode: 0644}}
  - {dst: /etc/geomq, type: dir, file_info: {mode: 0750, group: geomq}}
  - {src: deploy/packages/geomq.yaml, dst: /etc/geomq/geomq.yaml, type: config|noreplace, file_info: {mode: 0640, group: geomq}}
  - {dst: /var/lib/geomq, type: dir, file_info: {mode: 0750, owner: geomq, group: geomq}}
  - {src: $FILES/man, dst: /usr/share/man/man1, type: tree, expand: true}
  - {src: $FILES/completion/geomq.bash, dst: /usr/share/bash-completion/completions/geomq, expand: true}
  - {src: $FILES/completion/geomq.fish, dst: /usr/share/fish/vendor_completions.d/geomq.fish, expand: true}
  - {src: $FILES/completion/geomq.zsh, dst: /usr/share/zsh/vendor-completions/_geomq, packager: deb, expand: true}
  - {src: $FILES/completion/geomq.zsh, dst: /usr/share/zsh/site-functions/_geomq, packager: rpm, expand: true}
  - {src: $FILES/licenses.txt, dst: /usr/share/doc/geomq/copyright, expand: true}
