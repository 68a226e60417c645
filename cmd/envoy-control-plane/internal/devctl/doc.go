// Package devctl has the subcommands of dev that act on a running development cluster.
//
// Only the dev process can start and kill the nodes, so it serves a small control API on a free
// loopback port. The URL is in a file in the data directory, so --dir is enough to find a cluster
// with any port offset. The URL has a random path, which keeps web pages and other users out, and
// keeps a stale file from reaching another cluster.
package devctl
