package policyapi

import "regexp"

// MaintenanceSubpaths is the end of the result of [MaintenancePrefix].
const MaintenanceSubpaths = "(/.*)?"

// MaintenancePrefix returns the regular expression with which the maintenance route matches a public prefix.
func MaintenancePrefix(prefix string) string { return regexp.QuoteMeta(prefix) + MaintenanceSubpaths }
