// Command ecpbench benchmarks envoy-control-plane against other servers. It runs them one after
// another on the same machine and prints ratios. It is not part of a release.
//
// The fanout and connect commands measure the xDS server in isolation: package xds with an
// in-memory state, without Raft, disk or the REST API. They compare it with two baselines:
//
//	b0  a bare gRPC server that sends pre-encoded responses and counts ACKs without
//	    decoding them, which shows the cost of gRPC alone
//	b1  go-control-plane's SnapshotCache, with one cache key for all proxies of a fleet
//
// With --tls, they compare ecp with and without mTLS instead. With --strategy, fanout compares
// rollout strategies on a real node; with --request-log, that node with and without a flood of logs.
//
// The agents command compares a node's memory for idle agents with that for their xDS streams.
//
// Each server runs in a separate process, which is this program started as "ecpbench server NAME".
// It reads commands as JSON lines from standard input. All servers use the gRPC options of package
// xds, with their own codecs. The simulated proxies run in the main process, each with one
// connection and one stream.
//
// The write and failover commands measure whole clusters. Package threenodes starts three
// envoy-control-plane processes and, if etcd is installed, three etcd processes on the same disk.
// Ratios are relative to etcd. The sources command has such a cluster watch a fake Kubernetes API
// server; its ratios are relative to endpoints written through the REST API. The routes command
// adds a real Envoy, and compares a change to one HTTPRoute with a raw route configuration. With
// --kubernetes, it compares the Kubernetes controller with Traefik, using a real API server.
//
// The requests command compares the CPU per request of an exposed site with nginx, Caddy and Traefik.
//
// The sites command compares changes to one of thousands of HTTPS sites with the same three proxies.
//
// The site-api command measures the REST API's writes and reads of one site among thousands.
//
// The isolation command measures one tenant's writes while another tenant loads the cluster. Its
// ratios are relative to the same writes beside busy loops.
//
// The cluster command measures five nodes with mTLS and the Postgres archive at two sizes, and
// checks the results against fixed targets. Its proxies run in several child processes ("ecpbench
// clients") and reconnect as Envoy does.
//
// The api command uses the same proxies with three nodes, and times REST requests meanwhile.
//
// The proxies command measures nothing. It connects those proxies, in the main process, to a cluster
// that is already running.
//
// With --release, api, fanout, connect, write, failover, requests, sites and site-api compare two
// versions.
//
// A run has several rounds. Each round measures every server once, and alternate rounds reverse the
// order. A server's CPU and memory usage come from /proc, and its network traffic from the sockets'
// TCP_INFO. Servers and clients share the machine, so ratios are more meaningful than absolute
// times.
package main
