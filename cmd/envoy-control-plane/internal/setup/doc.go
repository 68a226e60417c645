// Package setup implements the commands that manage a node's installation on a machine: init,
// invite, join and keys. A running node calls VerifyInvitation and JoinResponse, from any goroutine.
package setup
