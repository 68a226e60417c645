package policyapi

// AnnotationSplit on the route of a site names the backend of `ecpctl expose --split`. Without it,
// weighted backends are the user's own.
const AnnotationSplit = "expose.ecp.internal/split"

// `ecpctl expose --maintenance` adds a route whose name is that of the site with MaintenanceSuffix. Its
// first rule is named MaintenanceRule, and matches the regular expression MaintenancePaths.
const (
	MaintenanceSuffix = "-maintenance"
	MaintenanceRule   = "expose-maintenance"
	MaintenancePaths  = "/.*"
)
