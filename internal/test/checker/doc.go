// Package checker validates REST API requests and responses against the OpenAPI document during
// tests. The binaries do not import it.
//
// A request that the document does not allow must be rejected, and every response must conform to
// the document. A request that matches no operation must get 404, 405 or the OPTIONS response for
// its path.
package checker
