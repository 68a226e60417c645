package diagnosis

import (
	"cmp"
	"slices"
	"strings"
)

// Subject is the object that has a problem. Tenant and Fleet are empty if it belongs to none.
type Subject struct{ Tenant, Fleet, Name string }

// Cluster returns the subject for the control plane as a whole.
func Cluster() Subject { return Subject{Name: "cluster"} }

// Fleet returns the subject for a fleet, or for some of its proxies.
func Fleet(tenant, name string) Subject { return Subject{Tenant: tenant, Fleet: name, Name: name} }

// Problem is one entry of a List.
type Problem struct {
	Code     Code
	Severity Severity
	Subject  Subject
	Cause    string
	// Next is the command to run next.
	Next string
}

// Matches reports whether a pattern of the form CODE or CODE=SUBJECT selects the problem.
func (p *Problem) Matches(pattern string) bool {
	code, subject, hasSubject := strings.Cut(pattern, "=")
	return strings.EqualFold(code, string(p.Code)) && (!hasSubject || subject == p.Subject.Name)
}

// List holds the problems and notes of one moment.
type List []*Problem

// Add appends a problem with the default severity of its code, which the caller may change.
func (l *List) Add(code Code, subject Subject, cause, next string) *Problem {
	p := &Problem{Code: code, Severity: cmp.Or(severities[code], Warning), Subject: subject, Cause: cause, Next: next}
	*l = append(*l, p)
	return p
}

// Sort orders the list by severity, and then by subject with the cluster first.
func (l *List) Sort() {
	slices.SortStableFunc(*l, func(a, b *Problem) int {
		return cmp.Or(
			cmp.Compare(a.Severity, b.Severity),
			cmp.Compare(a.Subject.Tenant, b.Subject.Tenant),
			cmp.Compare(a.Subject.Fleet, b.Subject.Fleet),
			cmp.Compare(a.Subject.Name, b.Subject.Name),
			cmp.Compare(a.Code, b.Code),
		)
	})
}

// UnknownCodes returns the codes in patterns of the form CODE[=SUBJECT] that this version does not
// define. Those in the list count as known, because a newer node may have reported them.
func (l *List) UnknownCodes(patterns []string) (unknown []string) {
	known := map[string]bool{}
	for code := range severities {
		known[strings.ToLower(string(code))] = true
	}
	for _, p := range *l {
		known[strings.ToLower(string(p.Code))] = true
	}
	for _, pattern := range patterns {
		code, _, _ := strings.Cut(pattern, "=")
		if !known[strings.ToLower(code)] {
			unknown = append(unknown, code)
		}
	}
	slices.Sort(unknown)
	return slices.Compact(unknown)
}
