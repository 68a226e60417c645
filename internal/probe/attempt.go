package probe

import (
	"fmt"
	"strings"

	datav3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

// Attempts decodes a StreamAccessLogsMessage from a probe's listener. It omits the entries that say
// nothing about a backend.
func Attempts(message []byte) ([]*probepb.Attempt, error) {
	var m accesslogv3.StreamAccessLogsMessage
	if err := proto.Unmarshal(message, &m); err != nil {
		return nil, fmt.Errorf("decode the access log message: %w", err)
	}
	var attempts []*probepb.Attempt
	for _, entry := range m.GetHttpLogs().GetLogEntry() {
		common := entry.GetCommonProperties()
		id, index, ok := parseRequestName(common.GetRouteName())
		cause := causeOf(entry)
		if !ok || cause == probepb.Attempt_OTHER {
			continue
		}
		attempts = append(attempts, &probepb.Attempt{
			Probe: id, Request: index, Cause: cause, Status: entry.GetResponse().GetResponseCode().GetValue(),
			DurationMs: uint32(common.GetDuration().AsDuration().Milliseconds()),
		})
	}
	return attempts, nil
}

func causeOf(entry *datav3.HTTPAccessLogEntry) probepb.Attempt_Cause {
	common := entry.GetCommonProperties()
	details := entry.GetResponse().GetResponseCodeDetails()
	_, responded := entry.GetResponse().GetResponseHeaders()[respondedHeader]
	timedOut := details == "response_timeout"
	switch {
	case responded:
		return probepb.Attempt_RESPONDED
	case details == "no_healthy_upstream":
		return probepb.Attempt_NO_ADDRESS
	case timedOut && common.GetUpstreamRequestAttemptCount() > 1:
		return probepb.Attempt_RETRY_TIMEOUT
	case timedOut && common.GetTimeToFirstUpstreamTxByte() == nil:
		return probepb.Attempt_CONNECT_TIMEOUT
	case timedOut:
		return probepb.Attempt_RESPONSE_TIMEOUT
	case strings.HasPrefix(details, "upstream_reset_before"):
		return resetCause(details + " " + common.GetUpstreamTransportFailureReason())
	}
	return probepb.Attempt_OTHER
}

// resetCauses maps the words in Envoy's description of a reset to its cause. The first match counts.
var resetCauses = []struct {
	words string
	cause probepb.Attempt_Cause
}{
	{"has expired", probepb.Attempt_CERTIFICATE_EXPIRED},
	{"not yet valid", probepb.Attempt_CERTIFICATE_EXPIRED},
	{"self signed", probepb.Attempt_CERTIFICATE_UNTRUSTED},
	{"self-signed", probepb.Attempt_CERTIFICATE_UNTRUSTED},
	{"local issuer", probepb.Attempt_CERTIFICATE_UNTRUSTED},
	{" SAN", probepb.Attempt_CERTIFICATE_MISNAMED},
	{"CERTIFICATE VERIFY FAILED", probepb.Attempt_CERTIFICATE_INVALID},
	{"WRONG VERSION NUMBER", probepb.Attempt_NOT_TLS},
	{"CERTIFICATE REQUIRED", probepb.Attempt_CLIENT_CERTIFICATE},
	{"BAD CERTIFICATE", probepb.Attempt_CLIENT_CERTIFICATE},
	{"UNKNOWN CA", probepb.Attempt_CLIENT_CERTIFICATE},
	{"UNRECOGNIZED NAME", probepb.Attempt_UNKNOWN_SERVER_NAME},
	{"NO APPLICATION PROTOCOL", probepb.Attempt_NO_COMMON_PROTOCOL},
	{"connection timeout", probepb.Attempt_CONNECT_TIMEOUT},
	{"Connection refused", probepb.Attempt_REFUSED},
	{"No such file", probepb.Attempt_NO_SOCKET},
	{"protocol error", probepb.Attempt_PROTOCOL_ERROR},
	{"connection termination", probepb.Attempt_CLOSED},
	{"TLS error", probepb.Attempt_HANDSHAKE_FAILED},
	{"connection failure", probepb.Attempt_CONNECT_FAILED},
}

func resetCause(description string) probepb.Attempt_Cause {
	description = strings.ReplaceAll(description, "_", " ")
	for _, c := range resetCauses {
		if strings.Contains(description, c.words) {
			return c.cause
		}
	}
	return probepb.Attempt_CLOSED
}
