# Builds archives for each platform, .deb and .rpm packages, checksums, SBOMs and signatures. "make
# packages" builds the first three. The image is built from the Dockerfile; see
# .github/workflows/release.yml.
version: 2

before:
  hooks:
    - go mod verify
    - deploy/packages/prepare.sh

builds:
  - &build
    id: envoy-control-plane
    main: ./cmd/envoy-control-plane
    binary: envoy-control-plane
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -gcflags=all=-dwarf=false]
    tags: [grpcnotrace]
    ldflags:
      - -s -w
      - -X github.com/org/envoy-control-plane/internal/build.version=v{{ .Version }}
      - -X github.com/org/envoy-control-plane/internal/build.commit={{ .FullCommit }}
    mod_timestamp: "{{ .CommitTimestamp }}"
    goos: [linux]
    goarch: [amd64, arm64]
  - <<: *build
    id: ecpctl
    main: ./cmd/ecpctl
    binary: ecpctl
    goos: [linux, darwin, windows]
  - <<: *build
    id: ecp-agent
    main: ./cmd/ecp-agent
    binary: ecp-agent

archives:
  - id: node
    ids: [envoy-control-plane]
    name_template: "envoy-control-plane_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    # A directory stands for everything in it. The pattern docs/**/* would match only its subdirectories.
    files: &manual
      - LICENSE
      - &notices {src: deploy/packages/THIRD_PARTY_NOTICES, strip_parent: true}
      - README.md
      - CHANGELOG.md
      - SECURITY.md
      - docs
      - deploy/examples
      - deploy/runbooks
      - deploy/scripts/*.sh
      - deploy/systemd
  - id: cli
    ids: [ecpctl]
    name_template: "ecpctl_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    files: [LICENSE, *notices]
  - id: agent
    ids: [ecp-agent]
    name_template: "ecp-agent_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    files: *manual

# "make host-packages" also reads this list; see internal/tools/nfpmconfig.
nfpms:
  - id: packages
    ids: [envoy-control-plane, ecpctl]
    package_name: envoy-control-plane
    file_name_template: "{{ .ConventionalFileName }}"
    formats: [deb, rpm]
    homepage: https://github.com/org/envoy-control-plane
    maintainer: The maintainers of envoy-control-plane <envoy-control-plane@users.noreply.github.com>
    description: |-
      Control plane for large fleets of Envoy proxies
      Nodes form a Raft cluster, which holds the configuration of the proxies
      and serves it over xDS. ecpctl is its command line.
    license: Apache-2.0
    section: net
    bindir: /usr/bin
    mtime: "{{ .CommitDate }}"
    recommends: [ca-certificates]
    scripts:
      postinstall: deploy/packages/postinstall.sh
      preremove: deploy/packages/preremove.sh
      postremove: deploy/packages/postremove.sh
    contents:
      - {src: deploy/packages/envoy-control-plane.service, dst: /usr/lib/systemd/system/envoy-control-plane.service}
      - {src: deploy/packages/identity.conf, dst: /usr/share/envoy-control-plane/identity.conf}
      - {src: deploy/packages/enrolment.conf, dst: /usr/share/envoy-control-plane/enrolment.conf}
      - {dst: /etc/envoy-control-plane, type: dir, file_info: {mode: 0755}}
      # Operators may add passwords to this file.
      - {src: deploy/packages/config.yaml, dst: /etc/envoy-control-plane/config.yaml, type: config|noreplace, file_info: {mode: 0600}}
      - {src: deploy/packages/needrestart.conf, dst: /etc/needrestart/conf.d/envoy-control-plane.conf, type: config, packager: deb}
      - {src: deploy/scripts/*.sh, dst: /usr/share/envoy-control-plane/scripts/}
      # Keep the directory layout, so that links between the guides work.
      - {src: docs, dst: /usr/share/doc/envoy-control-plane/docs, type: tree}
      - {src: deploy/examples, dst: /usr/share/doc/envoy-control-plane/deploy/examples, type: tree}
      - {src: deploy/runbooks, dst: /usr/share/doc/envoy-control-plane/deploy/runbooks, type: tree}
      - {src: deploy/systemd, dst: /usr/share/doc/envoy-control-plane/deploy/systemd, type: tree}
      - {src: README.md, dst: /usr/share/doc/envoy-control-plane/README.md}
      - {src: CHANGELOG.md, dst: /usr/share/doc/envoy-control-plane/CHANGELOG.md}
      - {src: SECURITY.md, dst: /usr/share/doc/envoy-control-plane/SECURITY.md}
      - {src: LICENSE, dst: /usr/share/doc/envoy-control-plane/copyright}
      - {src: deploy/packages/THIRD_PARTY_NOTICES, dst: /usr/share/doc/envoy-control-plane/THIRD_PARTY_NOTICES}
      - {src: bin/packages/man/*.gz, dst: /usr/share/man/man1/}
      - {src: bin/packages/bash/*, dst: /usr/share/bash-completion/completions/}
      - {src: bin/packages/fish/*, dst: /usr/share/fish/vendor_completions.d/}
      - {src: bin/packages/zsh/*, dst: /usr/share/zsh/vendor-completions/, packager: deb}
      - {src: bin/packages/zsh/*, dst: /usr/share/zsh/site-functions/, packager: rpm}
  - id: agent-packages
    ids: [ecp-agent]
    package_name: ecp-agent
    file_name_template: "{{ .ConventionalFileName }}"
    formats: [deb, rpm]
    homepage: https://github.com/org/envoy-control-plane
    maintainer: The maintainers of envoy-control-plane <envoy-control-plane@users.noreply.github.com>
    description: |-
      Agent for Envoy proxies of envoy-control-plane
      Enrols a machine in a fleet, runs its Envoy and renews its certificate.
      Envoy itself must be installed separately.
    license: Apache-2.0
    section: net
    bindir: /usr/bin
    mtime: "{{ .CommitDate }}"
    # "ecp-agent join" runs useradd.
    overrides:
      deb: {dependencies: [passwd]}
      rpm: {dependencies: [/usr/sbin/useradd]}
    scripts:
      postinstall: deploy/packages/agent/postinstall.sh
      preremove: deploy/packages/agent/preremove.sh
      postremove: deploy/packages/agent/postremove.sh
    contents:
      - {src: deploy/packages/agent/ecp-agent.service, dst: /usr/lib/systemd/system/ecp-agent.service}
      - {src: docs, dst: /usr/share/doc/ecp-agent/docs, type: tree}
      - {src: deploy/examples, dst: /usr/share/doc/ecp-agent/deploy/examples, type: tree}
      - {src: deploy/runbooks, dst: /usr/share/doc/ecp-agent/deploy/runbooks, type: tree}
      - {src: deploy/systemd, dst: /usr/share/doc/ecp-agent/deploy/systemd, type: tree}
      - {src: README.md, dst: /usr/share/doc/ecp-agent/README.md}
      - {src: CHANGELOG.md, dst: /usr/share/doc/ecp-agent/CHANGELOG.md}
      - {src: SECURITY.md, dst: /usr/share/doc/ecp-agent/SECURITY.md}
      - {src: LICENSE, dst: /usr/share/doc/ecp-agent/copyright}
      - {src: deploy/packages/THIRD_PARTY_NOTICES, dst: /usr/share/doc/ecp-agent/THIRD_PARTY_NOTICES}
      - {src: bin/packages/agent/man/*.gz, dst: /usr/share/man/man1/}
      - {src: bin/packages/agent/bash/*, dst: /usr/share/bash-completion/completions/}
      - {src: bin/packages/agent/fish/*, dst: /usr/share/fish/vendor_completions.d/}
      - {src: bin/packages/agent/zsh/*, dst: /usr/share/zsh/vendor-completions/, packager: deb}
      - {src: bin/packages/agent/zsh/*, dst: /usr/share/zsh/site-functions/, packager: rpm}

# The version from "make packages" sorts after the last release and before the next one.
# deploy/packages/host.sh computes the same version.
snapshot:
  version_template: "{{ incpatch .Version }}-dev.{{ .CommitTimestamp }}"

checksum:
  name_template: SHA256SUMS

sboms:
  - artifacts: archive
  - id: packages
    artifacts: package

signs:
  - cmd: cosign
    artifacts: checksum
    signature: "${artifact}.sigstore.json"
    args: [sign-blob, "--bundle=${signature}", "${artifact}", --yes]

changelog:
  disable: true

release:
  draft: true
