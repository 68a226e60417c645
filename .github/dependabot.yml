# Weekly updates, with related dependencies grouped into one pull request.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /
    schedule: {interval: weekly}
    groups:
      envoy: {patterns: ["github.com/envoyproxy/*", "github.com/cncf/xds/*", "google.golang.org/*"]}
      storage: {patterns: ["github.com/hashicorp/*", "go.etcd.io/*", "github.com/jackc/*"]}
      others: {patterns: ["*"]}
    ignore:
      # Later versions lack messages that our earlier releases accept.
      - dependency-name: github.com/envoyproxy/go-control-plane/contrib
      # Later versions need a replace directive, which go install rejects.
      - dependency-name: github.com/hashicorp/raft-boltdb/v2

  - package-ecosystem: npm
    directory: /api/console
    schedule: {interval: weekly}
    groups:
      console: {patterns: ["*"]}

  # Envoy and test tools, pinned by hash.
  - package-ecosystem: pip
    directories: [/api/console, /internal/test/compose, /internal/test/image, /internal/tools]
    exclude-paths: [internal/tools/envoy-requirements-old.txt]
    schedule: {interval: weekly}
    groups:
      programs: {patterns: ["*"]}

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
