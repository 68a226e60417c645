package wire

// Values of the query parameter "probe", which makes a proxy try the new backends of a write.
// FleetSettings.Probe takes ProbeReport, ProbeRefuse and ProbeOff.
const (
	// ProbeReport writes first, and then adds the findings of at most one second to the notices.
	ProbeReport = "report"
	// ProbeRefuse writes nothing if a backend is down or suspect, or if the change removes a
	// protection or a rule with steady traffic. It is for callers that can ask a person.
	ProbeRefuse = "refuse"
	// ProbeWait writes nothing if a backend is down. It is the default, except for a PUT of endpoints.
	ProbeWait = "wait"
	// ProbeRecheck is like ProbeWait, for such a repetition. The backend is known to have been down, so it
	// also writes nothing if the probe has no result.
	ProbeRecheck = "recheck"
	// ProbeOff sends no probe, whatever the fleet's setting.
	ProbeOff = "off"
)

// IsFinding reports whether a notice or an item of [Problem.Errors] is about the effect of a write on
// visitors. Such notices never fail `ecpctl apply --fail-on-notice`.
func (e FieldError) IsFinding() bool {
	switch e.Code {
	case CodeBackendUnreachable, CodeBackendSuspect, CodeBackendFailing, CodeNoProbe, CodeProtectionRemoved, CodeTrafficRemoved, CodeRevertedBefore,
		CodeRedirectLoop:
		return true
	}
	return e.Finding
}

// SiteProbe is the result of probing a site's present backends.
type SiteProbe struct {
	// Proxy sent the requests.
	Proxy   string        `json:"proxy"`
	Results []ProbeResult `json:"results"`
}

// ProbeResult is the result of one request to one address of a backend.
type ProbeResult struct {
	Rule string `json:"rule"`
	// Backend is an address, or the name of a service without endpoints.
	Backend string `json:"backend"`
	// Status is 0 if the backend did not respond.
	Status int `json:"status,omitempty"`
	// Failed is set if there was no response, or a 5xx other than 501.
	Failed bool `json:"failed"`
	// Detail describes the result, as in "refused the connection".
	Detail string `json:"detail"`
}
