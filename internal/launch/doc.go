// Package launch starts nodes, Postgres, Envoy and demo upstreams as child processes on
// loopback. The dev command uses it; a serving node never does. Because it is linked into the
// server binary, it contains no test fixtures: those are in package local.
//
// Every child process exits with its parent, even after a crash: a small shell script watches a
// pipe that only the parent holds open.
package launch
