package translation

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// CheckCertificates calls check for each use of certificates in the request's documents, and returns
// its findings that are not empty, located in the request.
func (p *Plan) CheckCertificates(check func(gateway.CertificateUse) (warning, notice string)) (warnings, notices []wire.FieldError) {
	if p.after == nil {
		return nil, nil
	}
	for _, use := range p.after.result.Certificates {
		switch warning, notice := check(use); {
		case warning != "":
			warnings = append(warnings, p.at(use.Location, warning))
		case notice != "":
			notices = append(notices, p.at(use.Location, notice))
		}
	}
	return truncate(warnings), truncate(notices)
}
