package endpoints

import (
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/envoy/locality"
)

// maxLocalityNotices limits the notices about localities, because thousands of services can repeat one error.
const maxLocalityNotices = 10

// sourceNotices returns the advice for a source that is written.
func sourceNotices(st *fsm.State, tenant string, spec *fsmpb.SourceSpec) []wire.FieldError {
	return append(localityNotices(spec), lint.SourceNotices(st, tenant, spec)...)
}

// localityNotices names the regions and zones that the source cannot read.
func localityNotices(spec *fsmpb.SourceSpec) (notices []wire.FieldError) {
	check := func(parent, field, setting string) {
		if reason := locality.WhyEmpty(spec, setting); reason != "" && len(notices) < maxLocalityNotices {
			detail := fmt.Sprintf("%s %.100q leaves the %s empty: %s", decode.FieldPath(parent, field), setting, field, reason)
			notices = append(notices, wire.FieldError{Detail: detail})
		}
	}
	check("", "region", spec.GetRegion())
	check("", "zone", spec.GetZone())
	for _, service := range spec.GetServices() {
		parent := decode.FieldPath("services", service.GetName())
		check(parent, "region", service.GetRegion())
		check(parent, "zone", service.GetZone())
	}
	return notices
}
