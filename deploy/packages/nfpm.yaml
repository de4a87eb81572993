# What the .deb and the .rpm hold. deploy/packages/build fills in the variables.
name: midge
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: The midge authors <midge@users.noreply.github.com>
description: |
  NATS server that can show where a message went
  It takes the place of a nats-server: configuration, command line, clients and
  clusters stay as they are.
homepage: https://github.com/midge-nats/midge
license: Apache-2.0
contents:
  - {src: "${STAGE}/midge", dst: /usr/bin/midge, expand: true}
  - {src: deploy/systemd/midge.service, dst: /usr/lib/systemd/system/midge.service}
  - {src: deploy/packages/midge.conf, dst: /etc/midge/midge.conf, type: config|noreplace}
  # For keys that only root may read: the unit passes them to the service.
  - {dst: /etc/midge/keys, type: dir, file_info: {mode: 0700}}
  - {src: "${STAGE}/man/*.1.gz", dst: /usr/share/man/man1/, expand: true}
  - {src: "${STAGE}/completion.bash", dst: /usr/share/bash-completion/completions/midge, expand: true}
  - {src: "${STAGE}/completion.zsh", dst: /usr/share/zsh/vendor-completions/_midge, expand: true}
  - {src: "${STAGE}/completion.fish", dst: /usr/share/fish/vendor_completions.d/midge.fish, expand: true}
  - {src: LICENSE, dst: /usr/share/doc/midge/copyright}
scripts:
  postinstall: deploy/packages/postinstall
  preremove: deploy/packages/preremove
