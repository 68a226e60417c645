// Package faults contains the fault injection suite. The nodes are real processes, each in its own
// network namespace. Clients read and write on all of them while the suite injects faults. The
// suite then checks that the clients' history is linearizable, and that every acknowledged write is
// in the state of every node and appears exactly once in Postgres. Meanwhile, tokens are issued and
// revoked: a revoked one must never write, and a valid one must never get 401.
//
//	ECP_SEED         replays a fault schedule (runs still differ: Raft's timeouts are random)
//	ECP_FAULTS_FOR   duration, in whole rounds (default: one); also extends single-fault tests
//	ECP_FAULTS_KILLS minimum leader kills during archiving, in whole rounds (default: one)
//	ECP_FAULTS_ONLY  pattern that selects faults by name
//	ECP_FAULTS_DIR   directory for the logs, history and trace; kept on failure
//
// The tests run in their own network and mount namespaces, so they leave nothing behind. This
// requires root or user namespaces; without either, the suite fails. The suite uses strace to delay
// fsyncs or make them fail, and installs it with apt-get if it is missing. The tests of regions need
// /dev/net/tun, through which they delay packets.
package faults
