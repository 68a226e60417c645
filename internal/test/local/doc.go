// Package local provides fixtures for tests and benchmarks: whole clusters, test databases,
// binaries of earlier releases, and third-party servers such as Consul, Nomad, Kubernetes, etcd,
// Pebble and step-ca, all on loopback. It builds or installs the programs that it needs, so no
// shipped binary may import it. Package launch manages the processes.
package local
