package wire

// Types of runtime profiles.
const (
	ProfileCPU       = "cpu"
	ProfileHeap      = "heap"
	ProfileGoroutine = "goroutine"
)

const (
	// DefaultProfileSeconds is the duration of a CPU profile if the request sets none.
	DefaultProfileSeconds = 10
	// MediaProfile is the media type of a profile: a gzip-compressed pprof protobuf message.
	MediaProfile = "application/octet-stream"
	// HeaderNode is the ID of the node that recorded a profile.
	HeaderNode = "Ecp-Node"
)
