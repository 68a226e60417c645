package policyapi

// HTTPRouteFilterSpec is a filter that a route names in an ExtensionRef.
type HTTPRouteFilterSpec struct {
	URLRewrite     *URLRewrite     `json:"urlRewrite,omitzero"`
	DirectResponse *CustomResponse `json:"directResponse,omitzero"`
}

// URLRewrite changes the host or path of requests.
type URLRewrite struct {
	Hostname *HostnameRewrite `json:"hostname,omitzero"`
	Path     *PathRewrite     `json:"path,omitzero"`
}

// HostnameRewrite sets the Host header to the DNS name of the endpoint.
type HostnameRewrite struct {
	Type string `json:"type"` // Backend
}

// PathRewrite changes the path with a regular expression.
type PathRewrite struct {
	Type              string           `json:"type"` // ReplaceRegexMatch
	ReplaceRegexMatch RegexReplacement `json:"replaceRegexMatch"`
}

// RegexReplacement replaces each match of a pattern.
type RegexReplacement struct {
	Pattern      string `json:"pattern"`
	Substitution string `json:"substitution"`
}
