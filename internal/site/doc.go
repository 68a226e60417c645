// Package site turns the settings of a site into Gateway API documents, and reads them back. The
// nodes use it for the REST API, and `ecpctl expose` for --print.
//
// The documents are the only record of a site. Each field of [wire.SiteSpec] owns a few paths in
// them: it is read from those paths, and a change that names the field writes only those, so all
// other edits survive. To add a field, write its read and write functions in a file of their own,
// and list them in [Read] and [Change.Plan], or for a policy's field in options.
//
// The package does no I/O and has no shared state. The certificate steps go through the caller's
// [Tenant].
package site
