package wire

// Severities of a StatusProblem.
const (
	SeverityCritical = "critical"
	SeverityWarning  = "warning"
	// SeverityNote marks an entry that needs no action.
	SeverityNote = "note"
)

// Status lists everything that is wrong with the cluster and with the fleets that the caller may see.
type Status struct {
	// Problems has the critical problems first. It is empty if nothing is wrong.
	Problems []StatusProblem `json:"problems"`
	// Omitted is the number of problems that did not fit into the list.
	Omitted int `json:"omitted,omitempty"`
	// Ignored is the number of problems that the request has excluded.
	Ignored int             `json:"ignored,omitempty"`
	Notes   []StatusProblem `json:"notes"`
	Checked StatusChecked   `json:"checked"`
	// UnknownCodes are the codes that the request has excluded, but that the node does not know.
	UnknownCodes []string `json:"unknown_codes,omitempty"`
}

// StatusProblem is a problem or a note.
type StatusProblem struct {
	// Code is stable. It is the name of the runbook, if there is one.
	Code     string `json:"code"`
	Severity string `json:"severity"`
	Tenant   string `json:"tenant,omitempty"`
	Fleet    string `json:"fleet,omitempty"`
	// Subject is the name of the affected object, or "cluster".
	Subject string `json:"subject"`
	Cause   string `json:"cause"`
	// Next is the command to run next.
	Next string `json:"next"`
}

// StatusChecked counts the objects that a Status covers.
type StatusChecked struct {
	Nodes   int `json:"nodes"`
	Proxies int `json:"proxies"`
	Sites   int `json:"sites"`
}
