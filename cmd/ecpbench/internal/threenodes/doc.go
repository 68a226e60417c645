// Package threenodes runs three-member clusters of envoy-control-plane or etcd on the loopback
// interface, for ecpbench. It starts and kills members, reads their metrics, and sends writes to
// them.
//
// Functions that start or stop members must not be called concurrently. All other functions are
// safe for concurrent use.
package threenodes
