package xds

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unique"

	"github.com/cespare/xxhash/v2"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Identity identifies a proxy.
type Identity struct {
	Tenant, Fleet, Proxy string
}

// proxyKey identifies a proxy.
type proxyKey struct{ tenant, proxy string }

// nodeInfo is what a proxy says about itself, besides its identity.
type nodeInfo struct {
	build string
	// extensions is a digest of the names of its extensions: builds of one version can differ.
	extensions string
	locality   *fsmpb.Locality
	labels     map[string]string
	nodes      unique.Handle[string]
	// instance identifies the Envoy process, if an agent started it.
	instance string
	// liveMetricsOnly means that its metrics must not be stored.
	liveMetricsOnly bool
	// ttl: the proxy supports times to live. wrapped: it supports Resource wrappers in the state of
	// the world; they carry the times to live.
	ttl, wrapped bool
	completeACK  bool
}

// Client features. The xDS documentation uses two names for the second one. Envoy supports both
// features, but says so only if its bootstrap lists them, as the ones in internal/envoy/bootstrap do.
const (
	featureTTL        = "xds.config.supports-resource-ttl"
	featureWrapped    = "xds.config.supports-resource-in-sotw"
	featureWrappedToo = "xds.config.resource-in-sotw"
)

// featureCompleteACK is our own client feature; see [session.StreamInfo].
const featureCompleteACK = "ecp.complete-first-ack"

// Bounds of what is stored in the replicated state.
const (
	maxProxyID    = 1 << 10
	maxLabels     = 64
	maxLabelBytes = 256
)

// maxNode is the maximum size of the node message that identifies a proxy. A larger message gets
// INVALID_ARGUMENT. Envoy sends about 100 KiB, because it lists all of its extensions.
//
// Decoded node metadata takes many times its encoded size.
const maxNode = 1 << 20

// namePattern is the pattern for names of tenants and fleets. No fleet can exist under any other
// name.
var namePattern = regexp.MustCompile(`^[a-z0-9]([-a-z0-9._]{0,61}[a-z0-9])?$`)

// identify returns which proxy a stream belongs to, from the encoded node in its first request.
func (s *Server) identify(ctx context.Context, encoded []byte) (Identity, *nodeInfo, error) {
	if len(encoded) > maxNode {
		return Identity{}, nil, status.Errorf(codes.InvalidArgument, "the request's node field is %d bytes, which exceeds the limit of %d bytes", len(encoded), maxNode)
	}
	node := &corev3.Node{}
	if err := proto.Unmarshal(encoded, node); err != nil {
		return Identity{}, nil, status.Errorf(codes.InvalidArgument, "node: %v", err)
	}
	id, err := s.identityOf(ctx, node)
	if err != nil {
		return Identity{}, nil, err
	}
	if err := id.validate(); err != nil {
		return Identity{}, nil, status.Error(codes.InvalidArgument, err.Error())
	}
	info := nodeInfoOf(node)
	info.liveMetricsOnly = node.GetMetadata().GetFields()[agentapi.LiveMetricsOnlyKey].GetBoolValue()
	if connectionOf(ctx).enrolmentID() != "" {
		info.instance = cutText(node.GetMetadata().GetFields()[agentapi.InstanceKey].GetStringValue())
	}
	return id, info, nil
}

// identityOf returns which proxy a node is. With a certificate, that decides, else the node itself.
func (s *Server) identityOf(ctx context.Context, node *corev3.Node) (Identity, error) {
	claimed := Identity{Fleet: node.GetCluster(), Proxy: node.GetId()}
	tenant, named := node.GetMetadata().GetFields()["tenant"]
	if named {
		if _, text := tenant.GetKind().(*structpb.Value_StringValue); !text {
			return Identity{}, status.Error(codes.InvalidArgument, "node.metadata.tenant is not a string")
		}
		claimed.Tenant = tenant.GetStringValue()
	}
	if c := connectionOf(ctx); c != nil {
		return c.identify(claimed)
	}
	if !named {
		claimed.Tenant = s.config.DefaultTenant
	}
	return claimed, nil
}

// maxProxyStreams is the maximum number of concurrent streams per proxy. An additional stream gets
// RESOURCE_EXHAUSTED. Envoy opens about ten.
const maxProxyStreams = 100

// checkStreams refuses another stream of a proxy that has too many.
func (s *Server) checkStreams(ctx context.Context, id Identity) error {
	if s.reporter.streamsOf(id) < maxProxyStreams {
		return nil
	}
	err := status.Errorf(codes.ResourceExhausted, "proxy %.80q has reached the limit of %d concurrent streams", id.Proxy, maxProxyStreams)
	s.refused("streams", refusalOf(ctx, "a stream of "+id.String(), err), id)
	return err
}

// String describes the proxy in errors.
func (id Identity) String() string {
	return fmt.Sprintf("proxy %.80q of fleet %.80q in tenant %.80q", id.Proxy, id.Fleet, id.Tenant)
}

func (id Identity) validate() error {
	switch {
	case id.Proxy == "":
		return fmt.Errorf("node.id is missing; set it to the proxy's ID")
	case id.Fleet == "":
		return fmt.Errorf("node.cluster is missing; set it to the name of the proxy's fleet")
	case len(id.Proxy) > maxProxyID || !printable(id.Proxy):
		return fmt.Errorf("node.id is longer than %d bytes or contains non-printable characters", maxProxyID)
	case !namePattern.MatchString(id.Fleet):
		return fmt.Errorf("node.cluster %.80q is not a valid fleet name; it must match %s", id.Fleet, namePattern)
	case !namePattern.MatchString(id.Tenant):
		return fmt.Errorf("node.metadata.tenant %.80q is not a valid tenant name; it must match %s", id.Tenant, namePattern)
	}
	return nil
}

func printable(s string) bool {
	for _, r := range s {
		if !unicode.IsPrint(r) {
			return false
		}
	}
	return true
}

func nodeInfoOf(node *corev3.Node) *nodeInfo {
	h := &nodeInfo{build: buildOf(node), extensions: extensionsOf(node), labels: map[string]string{}, nodes: knownNodes(node)}
	if l := node.GetLocality(); l != nil {
		h.locality = &fsmpb.Locality{
			Region: cutText(l.Region), Zone: cutText(l.Zone), SubZone: cutText(l.SubZone),
		}
	}
	for _, feature := range node.GetClientFeatures() {
		switch feature {
		case featureCompleteACK:
			h.completeACK = true
		case featureTTL:
			h.ttl = true
		case featureWrapped, featureWrappedToo:
			h.wrapped = true
		}
	}
	labels := node.GetMetadata().GetFields()["labels"].GetStructValue().GetFields()
	for k, v := range labels {
		text := v.GetStringValue()
		if text != "" && len(h.labels) < maxLabels && len(k) <= maxLabelBytes && len(text) <= maxLabelBytes {
			h.labels[k] = text
		}
	}
	return h
}

// buildOf returns the proxy's program and version, for example "envoy/1.40.0".
func buildOf(node *corev3.Node) string {
	name := cutText(node.GetUserAgentName())
	if v := node.GetUserAgentBuildVersion().GetVersion(); v != nil {
		return fmt.Sprintf("%s/%d.%d.%d", name, v.MajorNumber, v.MinorNumber, v.Patch)
	}
	if v := node.GetUserAgentVersion(); v != "" {
		return name + "/" + cutText(v)
	}
	return name
}

// extensionsOf returns a digest of the names of a proxy's extensions, in any order.
func extensionsOf(node *corev3.Node) string {
	sum := uint64(0)
	for _, e := range node.GetExtensions() {
		sum += xxhash.Sum64String(e.GetCategory() + " " + e.GetName())
	}
	if sum == 0 {
		return ""
	}
	return strconv.FormatUint(sum, 36)
}

// cutText shortens a text to what is stored. It removes invalid UTF-8: a command with it cannot be
// encoded, and would block all reports of the node.
func cutText(s string) string { return strings.ToValidUTF8(s[:min(len(s), maxLabelBytes)], "") }
