// Package api serves the REST API. It validates requests, turns writes into commands for the Raft
// log, and serves reads from the node's in-memory state.
//
// This package has the HTTP server, its middleware, sign-in and the console. The other handlers are
// in one package per subject under internal, which subjects.go connects and README.md lists.
//
// Whether a write is valid for the current state is decided by fsm's Apply, which gives the same
// result on every node. Handlers never modify values that fsm returns. They reach Raft, the xDS
// streams and the archive only through [Deps].
//
// # Request handling
//
// The route table lists the method, path, operation, required role and kind of every route. Each
// subject contributes its rows. The table drives the router, the metrics, authorisation and the test
// against the OpenAPI document. Server.handle finds the route, checks the origin, the token, the
// query, the names in the path and the caller's permissions, and then calls the handler. Package
// internal/rest describes how handlers read and write.
//
// # Errors
//
// Every error has a stable code, which package wire maps to an HTTP status. A response lists all
// validation errors in a body, each with its path. An error without a code is a bug, and its text
// only goes to the log. Package internal/problem rewords the unclear messages of package fsm.
//
// # Permissions
//
// Server.authenticate turns a token into a principal with grants (internal/authn), and Call.Authorize
// compares the grants with the role and scope of the route. Handlers never inspect tokens. List
// handlers omit items that the caller may not see. A caller without a role in a tenant or fleet gets
// the same 404 as for a name that does not exist; only callers who may see it get 403.
//
// Denied requests are counted, logged and archived, but never enter the Raft log, because
// unauthenticated clients could otherwise fill it.
//
// # Goroutines
//
// Handlers run on net/http's goroutines. In addition, the server starts goroutines to serve, to compact
// its caches, to fetch the identity provider's keys and to shut down. Handlers start short-lived ones,
// for example to ask the other nodes or to validate documents.
package api
