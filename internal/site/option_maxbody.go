package site

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxBodyOption refuses larger request bodies. A site that an earlier release wrote keeps its
// requestBuffer until the option is set again.
func maxBodyOption() option {
	return option{
		fields: []string{"max_body"}, kind: traffic, path: "requestBuffer",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if patch.MaxBody == "0" {
				fail("max_body", "must be a whole size above 0; for no limit, remove the option")
			} else if patch.MaxBody != "" && quantityOf(patch.MaxBody).Bytes() == 0 {
				fail("max_body", "must be a whole size, such as 512KiB, 200MB or 10GB, not %.40q", patch.MaxBody)
			}
		},
		read: func(_ site, from object, to *wire.SiteSpec) {
			switch limit := cmp.Or(get[any](from, settingsField, "bodyLimit"), get[any](from, "requestBuffer", "limit")).(type) {
			case string:
				to.MaxBody = strings.Replace(limit, "k", "K", 1) + "B"
			case float64:
				to.MaxBody = strconv.FormatFloat(limit, 'f', 0, 64) + "B"
			}
		},
		write: func(p *Plan, to object) error {
			limit := quantityOf(p.patch.MaxBody)
			if limit.Bytes() > policyapi.MaxBufferedSiteBytes {
				p.notice("max_body", "with a limit above %dMiB, chunked uploads are streamed without Content-Length, and a backend "+
					"that needs that header reads an empty body; for such a backend, lower the limit", policyapi.MaxBufferedSiteBytes>>20)
			}
			delete(to, "requestBuffer")
			return writeTrafficSetting(to, "max_body", "bodyLimit", limit)
		},
	}
}

var byteSize = regexp.MustCompile(`^([1-9][0-9]{0,14}) ?((?:[kmg]i?)?)b?$`)

// quantityOf returns a size in the notation of Kubernetes, or "" if it is invalid.
func quantityOf(size string) policyapi.Quantity {
	m := byteSize.FindStringSubmatch(strings.ToLower(size))
	if m == nil {
		return ""
	}
	units := map[string]string{"k": "k", "m": "M", "g": "G", "ki": "Ki", "mi": "Mi", "gi": "Gi"}
	return policyapi.Quantity(m[1] + units[m[2]])
}
