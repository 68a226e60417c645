package kinds

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxLogFormatBytes is the length of the annotation access-log-format, which every filter chain
// repeats. A longer one gets invalid_document.
const maxLogFormatBytes = 8 << 10

// LogFormat is a line of Envoy's command operators, or a JSON object whose strings are such lines.
type LogFormat string

// Fields returns the JSON object, or nil if the format is a line or empty.
func (f LogFormat) Fields() (fields map[string]any) {
	_ = json.Unmarshal([]byte(f), &fields) // a line is not an object
	return fields
}

func (f *LogFormat) parse(value string) error {
	var format any = value
	switch {
	case value == "":
		return errors.New("a JSON object or a line of text is required")
	case len(value) > maxLogFormatBytes:
		return fmt.Errorf("the format has %d bytes, and the limit is %d", len(value), maxLogFormatBytes)
	case value[0] == '{':
		if err := json.Unmarshal([]byte(value), &format); err != nil {
			return fmt.Errorf("a format that starts with { must be a JSON object: %w", err)
		}
	}
	if err := checkFormat(format); err != nil {
		return err
	}
	*f = LogFormat(value)
	return nil
}

// checkFormat checks all strings in a JSON value.
func checkFormat(value any) error {
	var children []any
	switch value := value.(type) {
	case string:
		return checkOperators(value)
	case []any:
		children = value
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			children = append(children, value[key])
		}
	}
	for _, child := range children {
		if err := checkFormat(child); err != nil {
			return err
		}
	}
	return nil
}

// operatorSyntax matches %%, %NAME(ARGUMENT):LENGTH% with its optional parts, or else a stray %.
var operatorSyntax = regexp.MustCompile(`%%|%([A-Z0-9_]+)(?:\((.*?)\))?(?::[0-9]+)?%|%`)

// The command operators of Envoy 1.40, by whether they take an argument. A family may include a few
// combinations that do not exist. Proxies reject those, as they do operators newer than themselves.
var (
	needArgument = regexp.MustCompile(anyOf(`(TYPED_)?CEL COALESCE COMMON_DURATION ENVIRONMENT QUERY_PARAM REQ RESP TRAILER STREAM_INFO_REQ REQUEST_HEADER
		RESPONSE_(HEADER|TRAILER) (CLUSTER_|DYNAMIC_|UPSTREAM_)?METADATA (UPSTREAM_)?FILTER_STATE`))
	allowArgument = regexp.MustCompile(anyOf(`GRPC_STATUS PATH QUERY_PARAMS REQUESTED_SERVER_NAME RESPONSE_CODE_DETAILS (START|EMIT)_TIME(_LOCAL)?
		(DOWNSTREAM(_DIRECT)?|UPSTREAM)_(LOCAL|REMOTE)_ADDRESS_WITHOUT_PORT (DOWN|UP)STREAM_PEER_CERT_V_(START|END)`))
	takeNoArgument = regexp.MustCompile(anyOf(`ACCESS_LOG_TYPE BYTES_(RECEIVED|RETRANSMITTED|SENT) PACKETS_RETRANSMITTED CONNECTION_TERMINATION_DETAILS
		CUSTOM_FLAGS DURATION ROUNDTRIP_DURATION GRPC_STATUS_NUMBER HOSTNAME LOCAL_REPLY_BODY PROTOCOL TLS_JA[34]_FINGERPRINT
		(CONNECTION|SPAN|STREAM|TRACE|UNIQUE)_ID (FILTER_CHAIN|LISTENER|ROUTE|VIRTUAL_CLUSTER)_NAME ROUTE_RESOLUTION_(COUNT|TIME_US)
		(REQUEST|RESPONSE)_(DURATION|TX_DURATION|HEADERS_BYTES) RESPONSE_(CODE|FLAGS|FLAGS_LONG|TRAILERS_BYTES)
		(DOWNSTREAM(_DIRECT)?|UPSTREAM)_(LOCAL|REMOTE)_(ADDRESS|ADDRESS_ENDPOINT_ID|PORT)
		(DOWN|UP)STREAM_(DECOMPRESSED_HEADER|HEADER|WIRE)_BYTES_(RECEIVED|SENT) (DOWN|UP)STREAM_TLS_(CIPHER|GROUP|SESSION_ID|VERSION)
		(DOWN|UP)STREAM_(LOCAL|PEER)_((DNS|EMAIL|IP|OTHERNAME|URI)_SAN|SUBJECT) (DOWN|UP)STREAM_PEER_(CERT|ISSUER)
		(DOWN|UP)STREAM_(DETECTED_CLOSE_TYPE|LOCAL_CLOSE_REASON|TRANSPORT_FAILURE_REASON) DOWNSTREAM_(CX_RTT|HANDSHAKE_DURATION)
		DOWNSTREAM_PEER_(ISSUER_)?(FINGERPRINT_(1|256)|SERIAL) DOWNSTREAM_PEER_CHAIN_(FINGERPRINTS_(1|256)|SERIALS)
		UPSTREAM_(CLUSTER|CLUSTER_RAW|PROTOCOL|REQUEST_ATTEMPT_COUNT|SERVER_NAME) UPSTREAM_HOST(_NAME)?(S_ATTEMPTED)?(_WITHOUT_PORT)?
		UPSTREAM_CONNECTION_(ID|IDS_ATTEMPTED|POOL_READY_DURATION)`))
)

func anyOf(patterns string) string { return "^(" + strings.Join(strings.Fields(patterns), "|") + ")$" }

func checkOperators(line string) error {
	for _, m := range operatorSyntax.FindAllStringSubmatch(line, -1) {
		switch text, name, argument := m[0], m[1], m[2]; {
		case text == "%%", allowArgument.MatchString(name):
		case name == "":
			return fmt.Errorf("%q has a %% that does not belong to an operator such as %%RESPONSE_CODE%%; write %%%% for a percent sign", line)
		case needArgument.MatchString(name):
			if argument == "" {
				return fmt.Errorf("the operator %s needs an argument in parentheses", text)
			}
		case !takeNoArgument.MatchString(name):
			return fmt.Errorf("%s is not one of Envoy's command operators", text)
		case argument != "":
			return fmt.Errorf("the operator %%%s%% takes no argument", name)
		}
	}
	return nil
}
