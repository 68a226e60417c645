package controller

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

const (
	// labelManagedBy marks the fleets and Services that a controller may change. Its value on a fleet
	// is the controller's name.
	labelManagedBy = kinds.LabelManagedBy
	// annotationFleet tells users which fleet the proxies behind a Service must join.
	annotationFleet = kinds.OwnPrefix + "fleet"

	hashLength = 16
)

func hash(parts ...[]byte) string {
	h := sha256.New()
	for _, part := range parts {
		h.Write(part)
		h.Write([]byte{0})
	}
	return hex.EncodeToString(h.Sum(nil))[:hashLength]
}

func shorten(name string) string { return workload.Shorten(name) }

func fleetName(gateway *object) string { return shorten(gateway.Namespace + "." + gateway.Name) }

func serviceName(gateway string) string { return workload.ServiceName(gateway) }

func endpointsName(namespace, service string, port int32) string {
	return fmt.Sprintf("%s/%s:%d", namespace, service, port)
}

var endpointsPattern = regexp.MustCompile(`^([-a-z0-9]+/[-a-z0-9]+):([1-9][0-9]{0,4})$`)

// parseEndpointsName returns the ID and port of a Service, or "" for endpoints of someone else.
func parseEndpointsName(name string) (service string, port int32) {
	m := endpointsPattern.FindStringSubmatch(name)
	if m == nil {
		return "", 0
	}
	number, _ := strconv.ParseInt(m[2], 10, 32)
	return kindService + "/" + m[1], int32(number)
}

// secretID is the inverse of [wire.ScopedName].
func secretID(name string) string {
	if !strings.Contains(name, "/") {
		return idOf(kindSecret, "", name)
	}
	return kindSecret + "/" + name
}

// opaqueID is like secretID, for the cache of Opaque Secrets.
func opaqueID(name string) string { return kindOpaque + strings.TrimPrefix(secretID(name), kindSecret) }

// truncate cuts a text to at most n bytes.
func truncate(text string, n int) string { return strings.ToValidUTF8(text[:min(len(text), n)], "") }
