package policyapi

// BackendTrafficPolicySpec configures the routes of its targets, and the connections to their backends.
type BackendTrafficPolicySpec struct {
	Targets

	MergeType         string             `json:"mergeType,omitzero"` // StrategicMerge or JSONMerge
	RateLimit         *RateLimit         `json:"rateLimit,omitzero"`
	HealthCheck       *HealthCheck       `json:"healthCheck,omitzero"`
	LoadBalancer      *LoadBalancer      `json:"loadBalancer,omitzero"`
	CircuitBreaker    *CircuitBreaker    `json:"circuitBreaker,omitzero"`
	Timeout           *BackendTimeout    `json:"timeout,omitzero"`
	Retry             *Retry             `json:"retry,omitzero"`
	Compressor        []Compressor       `json:"compressor,omitzero"`
	Compression       []Compressor       `json:"compression,omitzero"` // the older name of Compressor
	ResponseOverride  []ResponseOverride `json:"responseOverride,omitzero"`
	RequestBuffer     *RequestBuffer     `json:"requestBuffer,omitzero"`
	HTTPUpgrade       []HTTPUpgrade      `json:"httpUpgrade,omitzero"`
	TCPKeepalive      *TCPKeepalive      `json:"tcpKeepalive,omitzero"`
	Connection        *BackendConnection `json:"connection,omitzero"`
	UseClientProtocol *bool              `json:"useClientProtocol,omitzero"`
}

// RateLimit limits the rate of requests.
type RateLimit struct {
	Type  string          `json:"type,omitzero"` // Local
	Local *LocalRateLimit `json:"local,omitzero"`
}

// LocalRateLimit has limits that each proxy enforces separately for each route.
type LocalRateLimit struct {
	Rules []RateLimitRule `json:"rules,omitzero"`
}

// RateLimitRule limits the requests that match all of its selectors.
type RateLimitRule struct {
	ClientSelectors []RateLimitSelector `json:"clientSelectors,omitzero"`
	Limit           Rate                `json:"limit"`
}

// Rate is a number of requests per unit of time.
type Rate struct {
	Requests uint32 `json:"requests"`
	Unit     string `json:"unit"` // Second, Minute, Hour, Day, Week, Month or Year
}

// RateLimitSelector matches the requests that satisfy all of its fields.
type RateLimitSelector struct {
	Headers    []RateLimitHeader `json:"headers,omitzero"`
	SourceCIDR *SourceCIDR       `json:"sourceCIDR,omitzero"`
}

// RateLimitHeader matches a request header. With the type Distinct, each value has its own count.
type RateLimitHeader struct {
	Type   string  `json:"type,omitzero"` // Exact, RegularExpression or Distinct
	Name   string  `json:"name"`
	Value  *string `json:"value,omitzero"`
	Invert bool    `json:"invert,omitzero"`
}

// SourceCIDR matches the client's address. With the type Distinct, each address has its own count.
type SourceCIDR struct {
	Type  string `json:"type,omitzero"` // Exact or Distinct
	Value string `json:"value"`
}

// HealthCheck configures how proxies detect unhealthy endpoints.
type HealthCheck struct {
	Active *ActiveHealthCheck `json:"active,omitzero"`
}

// ActiveHealthCheck makes each proxy probe each endpoint.
type ActiveHealthCheck struct {
	Type               string           `json:"type"` // HTTP or TCP
	HTTP               *HTTPHealthCheck `json:"http,omitzero"`
	TCP                *struct{}        `json:"tcp,omitzero"`
	Interval           Duration         `json:"interval,omitzero"`
	Timeout            Duration         `json:"timeout,omitzero"`
	HealthyThreshold   uint32           `json:"healthyThreshold,omitzero"`
	UnhealthyThreshold uint32           `json:"unhealthyThreshold,omitzero"`
}

// HTTPHealthCheck is a GET request.
type HTTPHealthCheck struct {
	Path             string  `json:"path"`
	Hostname         string  `json:"hostname,omitzero"`
	ExpectedStatuses []int64 `json:"expectedStatuses,omitzero"`
}

// LoadBalancer chooses among the endpoints of a backend.
type LoadBalancer struct {
	Type           string          `json:"type"` // RoundRobin, LeastRequest, Random or ConsistentHash
	ConsistentHash *ConsistentHash `json:"consistentHash,omitzero"`
}

// ConsistentHash sends requests with the same key to the same endpoint.
type ConsistentHash struct {
	Type   string      `json:"type"` // SourceIP, Header or Cookie
	Header *HashHeader `json:"header,omitzero"`
	Cookie *HashCookie `json:"cookie,omitzero"`
}

// HashHeader names the header that is hashed.
type HashHeader struct {
	Name string `json:"name"`
}

// HashCookie names the cookie that is hashed. With a TTL, Envoy sets it if a request lacks it.
type HashCookie struct {
	Name       string            `json:"name"`
	TTL        Duration          `json:"ttl,omitzero"`
	Attributes map[string]string `json:"attributes,omitzero"`
}

// CircuitBreaker limits the concurrency of each proxy towards a backend.
type CircuitBreaker struct {
	MaxConnections      *uint32 `json:"maxConnections,omitzero"`
	MaxPendingRequests  *uint32 `json:"maxPendingRequests,omitzero"`
	MaxParallelRequests *uint32 `json:"maxParallelRequests,omitzero"`
	MaxParallelRetries  *uint32 `json:"maxParallelRetries,omitzero"`
}

// BackendTimeout has the timeouts towards backends.
type BackendTimeout struct {
	TCP  *BackendTCPTimeout  `json:"tcp,omitzero"`
	HTTP *BackendHTTPTimeout `json:"http,omitzero"`
}

// BackendTCPTimeout limits the time to connect.
type BackendTCPTimeout struct {
	ConnectTimeout Duration `json:"connectTimeout,omitzero"`
}

// BackendHTTPTimeout has the timeouts of requests and idle connections. "0s" disables one.
type BackendHTTPTimeout struct {
	RequestTimeout        Duration `json:"requestTimeout,omitzero"`
	ConnectionIdleTimeout Duration `json:"connectionIdleTimeout,omitzero"`
	StreamIdleTimeout     Duration `json:"streamIdleTimeout,omitzero"`
}

// Retry repeats failed requests.
type Retry struct {
	NumRetries *uint32   `json:"numRetries,omitzero"`
	RetryOn    *RetryOn  `json:"retryOn,omitzero"`
	PerRetry   *PerRetry `json:"perRetry,omitzero"`
}

// RetryOn lists the failures that are retried.
type RetryOn struct {
	Triggers        []string `json:"triggers,omitzero"`
	HTTPStatusCodes []uint32 `json:"httpStatusCodes,omitzero"`
}

// PerRetry configures each attempt.
type PerRetry struct {
	Timeout Duration `json:"timeout,omitzero"`
	BackOff *BackOff `json:"backOff,omitzero"`
}

// BackOff bounds the exponential delay between attempts.
type BackOff struct {
	BaseInterval Duration `json:"baseInterval,omitzero"`
	MaxInterval  Duration `json:"maxInterval,omitzero"`
}

// Compressor enables one encoding for responses.
type Compressor struct {
	Type   string    `json:"type"` // Gzip, Brotli or Zstd
	Gzip   *struct{} `json:"gzip,omitzero"`
	Brotli *struct{} `json:"brotli,omitzero"`
	Zstd   *struct{} `json:"zstd,omitzero"`
}

// ResponseOverride replaces the responses that match. Exactly one of Response and Redirect is set.
type ResponseOverride struct {
	Match    ResponseMatch   `json:"match"`
	Response *CustomResponse `json:"response,omitzero"`
	Redirect *CustomRedirect `json:"redirect,omitzero"`
}

// ResponseMatch matches the responses that have one of the statuses.
type ResponseMatch struct {
	StatusCodes []StatusMatch `json:"statusCodes"`
}

// StatusMatch is one status or a range of them.
type StatusMatch struct {
	Type  string       `json:"type,omitzero"` // Value or Range
	Value int          `json:"value,omitzero"`
	Range *StatusRange `json:"range,omitzero"`
}

// StatusRange includes both of its ends.
type StatusRange struct {
	Start int `json:"start"`
	End   int `json:"end"`
}

// CustomResponse is a response that Envoy sends itself.
type CustomResponse struct {
	StatusCode  uint32 `json:"statusCode,omitzero"`
	ContentType string `json:"contentType,omitzero"`
	Body        *Body  `json:"body,omitzero"`
}

// CustomRedirect is a redirect to a URL. Its omitted parts are those of the request.
type CustomRedirect struct {
	Scheme     string        `json:"scheme,omitzero"`
	Hostname   string        `json:"hostname,omitzero"`
	Port       uint32        `json:"port,omitzero"`
	Path       *RedirectPath `json:"path,omitzero"`
	StatusCode uint32        `json:"statusCode,omitzero"`
}

// RedirectPath is the path of a [CustomRedirect].
type RedirectPath struct {
	Type            string `json:"type"` // ReplaceFullPath
	ReplaceFullPath string `json:"replaceFullPath"`
}

// RequestBuffer reads each request completely before forwarding it, and refuses larger ones.
type RequestBuffer struct {
	Limit Quantity `json:"limit"`
}

// HTTPUpgrade allows a value of the Upgrade header.
type HTTPUpgrade struct {
	Type string `json:"type"`
}

// BackendConnection configures the connections to backends.
type BackendConnection struct {
	BufferLimit Quantity `json:"bufferLimit,omitzero"`
}
