package wire

// Values of FleetSettings.SiteCheck.
const (
	SiteCheckRollback = "rollback"
	SiteCheckReport   = "report"
	SiteCheckOff      = "off"
)

// Results of a site check. All but the first are final.
const (
	SiteCheckPending = "pending"
	SiteCheckPassed  = "passed"
	SiteCheckUnknown = "unknown"
	SiteCheckSuspect = "suspect"
	SiteCheckBroken  = "broken"
)

// SiteCheck says whether the sites that a rollout changes still work.
type SiteCheck struct {
	// Mode is SiteCheckRollback or SiteCheckReport.
	Mode   string `json:"mode"`
	Result string `json:"result"`
	Detail string `json:"detail,omitempty"`
	// Findings has the worst few.
	Findings []SiteFinding `json:"findings,omitempty"`
	// LastGood is the last revision in which the rules of the worst findings worked.
	LastGood uint64 `json:"last_good,omitempty"`
}

// SiteFinding is a suspect or broken rule.
type SiteFinding struct {
	Site   string `json:"site"`
	Rule   string `json:"rule"`
	Result string `json:"result"`
	Detail string `json:"detail"`
}

// IsBroken reports whether the change has broken a site. c may be nil.
func (c *SiteCheck) IsBroken() bool { return c != nil && c.Result == SiteCheckBroken }

// HasFindings reports whether a site is suspect or broken. c may be nil.
func (c *SiteCheck) HasFindings() bool {
	return c.IsBroken() || c != nil && c.Result == SiteCheckSuspect
}
