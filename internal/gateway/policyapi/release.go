package policyapi

// AnnotationSplit on the route of a site names the backend of `ecpctl expose --split`. Without it,
// weighted backends are the user's own.
const AnnotationSplit = "expose.ecp.internal/split"

// SplitMark is the runtime_key_prefix of the weighted clusters that such a route generates. No runtime value
// has that prefix; it only tells the site check that the smaller side is a canary.
const SplitMark = "ecp.split"

// `ecpctl expose --maintenance` adds a route whose name is that of the site with MaintenanceSuffix. Its
// first rule is named MaintenanceRule, and matches the regular expression MaintenancePaths.
const (
	MaintenanceSuffix = "-ecp-maintenance"
	MaintenanceRule   = "expose-maintenance"
	MaintenancePaths  = "/.*"
)
