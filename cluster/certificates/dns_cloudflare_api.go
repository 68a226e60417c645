package certificates

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// cloudflareURL is not configurable, so that no setting can send a stored token elsewhere.
	cloudflareURL = "https://api.cloudflare.com/client/v4"
	// cloudflarePageSize is the largest page of zones that the API allows.
	cloudflarePageSize = 50
	// cloudflarePages is the number of pages after which a list is taken to be endless.
	cloudflarePages = 100
	// cloudflareTries is how often a request is sent before a rate limit or an outage ends the attempt.
	cloudflareTries = 3
	// cloudflareShortPause is the longest Retry-After that is awaited within an attempt.
	cloudflareShortPause = 10 * time.Second
	// cloudflareBlock is how long Cloudflare blocks a client that has exceeded its rate limit.
	cloudflareBlock = 5 * time.Minute
)

// Error codes of Cloudflare's API.
const (
	cloudflareInvalidToken    = 1000
	cloudflareBadHeaders      = 6003 // the credential does not have the format of a token
	cloudflareTokenDenied     = 9109 // the token is unknown, expired, or filtered by IP address
	cloudflareNoRecord        = 81044
	cloudflareRecordQuota     = 81045
	cloudflareHostExists      = 81053
	cloudflareCNAMEExists     = 81054
	cloudflareRecordExists    = 81057
	cloudflareIdenticalRecord = 81058
)

// cloudflareError is a response that reports a failure.
type cloudflareError struct {
	status int
	// codes are empty if the response is not from the API, such as the HTML page of a firewall.
	codes []int
	// detail is free of the token.
	detail     string
	retryAfter time.Duration
}

func (e *cloudflareError) Error() string {
	return fmt.Sprintf("Cloudflare returned status %d (%s)", e.status, e.detail)
}

func (e *cloudflareError) has(codes ...int) bool {
	return slices.ContainsFunc(e.codes, func(code int) bool { return slices.Contains(codes, code) })
}

func (e *cloudflareError) rejectsToken() bool {
	return e.has(cloudflareInvalidToken, cloudflareTokenDenied)
}

func (e *cloudflareError) lacksPermission() bool {
	denied := e.status == http.StatusUnauthorized || e.status == http.StatusForbidden
	return denied && len(e.codes) > 0 && !e.rejectsToken()
}

func (e *cloudflareError) isTransient() bool {
	return e.status == http.StatusTooManyRequests || e.status >= http.StatusInternalServerError
}

// cloudflareMessage is one error of a response. Its own text can be as vague as "DNS Validation Error".
type cloudflareMessage struct {
	Code    int                 `json:"code"`
	Message string              `json:"message"`
	Causes  []cloudflareMessage `json:"error_chain"`
}

// appendTo appends the text of the error and of its causes.
func (m cloudflareMessage) appendTo(text []byte) []byte {
	text = fmt.Appendf(text, "error %d: %s", m.Code, m.Message)
	for _, cause := range m.Causes {
		text = cause.appendTo(append(text, ", caused by "...))
	}
	return text
}

// cloudflareResponse is the envelope of all responses.
type cloudflareResponse struct {
	Success    bool                `json:"success"`
	Errors     []cloudflareMessage `json:"errors"`
	Result     json.RawMessage     `json:"result"`
	ResultInfo struct {
		TotalPages int `json:"total_pages"`
		TotalCount int `json:"total_count"`
	} `json:"result_info"`
}

// cloudflareAPI sends the requests of one attempt. It replaces github.com/libdns/cloudflare, which
// exposes neither error codes nor Retry-After, and reports success if it cannot look up the record
// that it should delete.
type cloudflareAPI struct {
	http  *http.Client
	token string
	// throttled is the response that asked for a long pause, or nil. No request is sent after it.
	throttled *cloudflareError
}

// newCloudflareTransport returns a transport like that for CAs. It always uses the system's trust
// store: an issuer's private CA must not be able to impersonate Cloudflare.
func newCloudflareTransport() http.RoundTripper {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 30 * time.Second,
	}
}

func newCloudflareAPI(transport http.RoundTripper, token string) *cloudflareAPI {
	client := outbound.Client(transport, maxAnswer) // it follows no redirects
	client.Timeout = maxServerAnswer
	return &cloudflareAPI{http: client, token: token}
}

// retryAfter returns the pause that Cloudflare has asked for, or 0.
func (a *cloudflareAPI) retryAfter() time.Duration {
	if a.throttled == nil {
		return 0
	}
	return a.throttled.retryAfter
}

// listCloudflare returns the items of all pages of a list.
func listCloudflare[T any](ctx context.Context, api *cloudflareAPI, path string, query url.Values) ([]T, error) {
	var all []T
	query.Set("per_page", strconv.Itoa(cloudflarePageSize))
	for page := 1; page <= cloudflarePages; page++ {
		query.Set("page", strconv.Itoa(page))
		var items []T
		response, err := api.call(ctx, http.MethodGet, path+"?"+query.Encode(), nil, &items)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
		more := page < response.ResultInfo.TotalPages || len(all) < response.ResultInfo.TotalCount
		if !more || len(items) == 0 {
			return all, nil
		}
	}
	return nil, fmt.Errorf("the list from Cloudflare has more than %d pages", cloudflarePages)
}

// call sends a request with the body in, and decodes its result into out. Both may be nil. It repeats
// the request after a brief outage or rate limit.
func (a *cloudflareAPI) call(ctx context.Context, method, path string, in, out any) (*cloudflareResponse, error) {
	if a.throttled != nil {
		return nil, a.throttled
	}
	for try := 1; ; try++ {
		response, err := a.send(ctx, method, path, in, out)
		e, ok := errors.AsType[*cloudflareError](err)
		if !ok || !e.isTransient() {
			return response, err
		}
		if try == cloudflareTries || e.retryAfter > cloudflareShortPause {
			if e.retryAfter > 0 {
				a.throttled = e
			}
			return nil, err
		}
		wait.Sleep(ctx, cmp.Or(e.retryAfter, time.Duration(try)*time.Second))
		if ctx.Err() != nil {
			return nil, err
		}
	}
}

// send is like call, but sends the request once.
func (a *cloudflareAPI) send(ctx context.Context, method, path string, in, out any) (*cloudflareResponse, error) {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, cloudflareURL+path, &body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "envoy-control-plane")
	resp, err := a.http.Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // a long URL would leave no room for the cause
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach Cloudflare at %s: %s", req.URL.Host, a.redact(err.Error()))
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("cannot read Cloudflare's response: %s", a.redact(err.Error()))
	}
	var response cloudflareResponse
	malformed := json.Unmarshal(text, &response) != nil
	if malformed || !response.Success || resp.StatusCode/100 != 2 {
		return nil, a.failure(resp, &response)
	}
	if out != nil && json.Unmarshal(response.Result, out) != nil {
		return nil, &cloudflareError{status: resp.StatusCode, detail: "the result has an unexpected format"}
	}
	return &response, nil
}

// failure returns the error for an unsuccessful response.
func (a *cloudflareAPI) failure(resp *http.Response, response *cloudflareResponse) *cloudflareError {
	e := &cloudflareError{status: resp.StatusCode, retryAfter: parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())}
	if e.status == http.StatusTooManyRequests {
		e.retryAfter = cmp.Or(e.retryAfter, cloudflareBlock)
	}
	var messages []string
	for _, item := range response.Errors {
		e.codes = append(e.codes, item.Code)
		messages = append(messages, string(item.appendTo(nil)))
	}
	e.detail = cmp.Or(a.redact(strings.Join(messages, "; ")), "not a response of its API")
	return e
}

// tokenWord matches a run of the characters that a token can have.
var tokenWord = regexp.MustCompile(`[\w.~+/=-]+`)

// redact prepares text from the network for the status and the log: one short line without the token.
// It also hides long parts of the token, because a server or Go's HTTP client may truncate an echo.
func (a *cloudflareAPI) redact(text string) string {
	const longPart = 12
	token := strings.ToLower(a.token)
	size := min(longPart, len(token))
	text = tokenWord.ReplaceAllStringFunc(text, func(word string) string {
		lower := strings.ToLower(word)
		for start := 0; start+size <= len(token); start++ {
			if strings.Contains(lower, token[start:start+size]) {
				return "[redacted]"
			}
		}
		return word
	})
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !strconv.IsPrint(r) })
	return fmt.Sprintf("%.300s", strings.Join(words, " "))
}
