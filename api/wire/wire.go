package wire

// Headers and media types of the API.
const (
	// HeaderIndex is on every answer: the log index that it reflects.
	HeaderIndex = "Ecp-Index"
	// HeaderEpoch is the epoch of the index. A restore and a recovery begin a new epoch, and
	// indexes of two epochs cannot be compared. A read with this header is answered from that
	// epoch, or refused.
	HeaderEpoch = "Ecp-Epoch"
	// HeaderStale is "true" if the node is cut off from the leader or behind it, so that a read may
	// be out of date.
	HeaderStale = "Ecp-Stale"
	// HeaderRevision is the fleet's revision from which resources or documents were read, also if the
	// requested one was not found. It is the value for [ChangeSet.ExpectRevision].
	HeaderRevision = "Ecp-Revision"
	// HeaderIdempotencyKey makes a retried write apply once.
	HeaderIdempotencyKey = "Idempotency-Key"
	// HeaderReplayed is "true" if a write gets the answer to its first attempt.
	HeaderReplayed = "Idempotent-Replayed"
	// HeaderRequestID is that of the request, or a new one.
	HeaderRequestID = "X-Request-Id"
	// HeaderFindings is "true" if the notices of a dry run may include findings ([FieldError.IsFinding]).
	// Clients that cannot tell those from other notices would fail a pipeline because of them.
	HeaderFindings = "Ecp-Findings"
	// HeaderReview is "true" if a write or a dry run may return every finding, including those with codes
	// that the client does not know. The client must recognize them by [FieldError.Finding].
	HeaderReview = "Ecp-Review"
	// HeaderOmitGenerated is "true" if a dry run that changes documents need not include the content of
	// the resources that they generate.
	HeaderOmitGenerated = "Ecp-Omit-Generated"

	// HeaderDigest (RFC 9530), HeaderCluster and HeaderTerm describe a backup, with
	// HeaderEpoch. The response to a health check has HeaderCluster too.
	HeaderDigest  = "Repr-Digest"
	HeaderCluster = "Ecp-Cluster"
	HeaderTerm    = "Ecp-Term"

	// MediaJSON is the media type of bodies and answers.
	MediaJSON = "application/json"
	// MediaYAML is accepted for bodies, as application/x-yaml and text/yaml are.
	MediaYAML = "application/yaml"
	// MediaSnapshot is a backup.
	MediaSnapshot = "application/octet-stream"
	// MediaEvents is a stream of server-sent events.
	MediaEvents = "text/event-stream"
	// MediaProblem is the media type of every error.
	MediaProblem = "application/problem+json"

	// HeaderLastEventID has the position after which a client continues a stream.
	HeaderLastEventID = "Last-Event-ID"
	// EventProtocol is the WebSocket subprotocol of event streams. A client that cannot set an
	// Authorization header also offers BearerProtocol, followed by its token.
	EventProtocol  = "ecp.events.v1"
	BearerProtocol = "ecp.bearer." //nolint:gosec // the prefix of a token

	// Prefix of every path but /health, /ready and /version.
	Prefix = "/api/v1"

	// DefaultTenant is there from the start.
	DefaultTenant = "default"
)

// Limits of the API.
const (
	// MaxBodyBytes is the size of a request body, before and after decompression. A larger body
	// gets body_too_large.
	MaxBodyBytes = 10 << 20
	// MaxBodyValues is the number of values (objects, arrays, strings and numbers) in a request
	// body. A body with more gets body_too_large. A typical configuration of the maximum size has
	// half as many.
	//
	// envoyfile.Values counts the values.
	MaxBodyValues = MaxBodyBytes / 6
	// DefaultLimit is the number of items per page if the request sets no limit.
	DefaultLimit = 100
	// MaxLimit is the page size that a request may set with the limit parameter. A higher value
	// gets invalid_parameter.
	MaxLimit = 1000
	// MaxLabelFilters is the number of label parameters in a query for proxies. It limits the work of
	// a request, because each filter is applied to every proxy.
	MaxLabelFilters = 32
	// MaxPageBytes is the size of a page as JSON. The page ends early but holds at least one item.
	// Unpaginated responses leave out the remaining Envoy messages and mark them as omitted.
	//
	// Rejecting the request instead would also hide the list of items, which is all that most
	// callers need.
	MaxPageBytes = 8 << 20
)

// List is one page of a collection.
type List[T any] struct {
	Items []T `json:"items"`
	// Next is the cursor of the next page, absent on the last.
	Next string `json:"next,omitempty"`
}
