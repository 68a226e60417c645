package site

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// longestTimeout is the largest number of hours that a duration in a policy can have.
const longestTimeout = 99999 * time.Hour

// idleTimeoutOption says how long a request, WebSocket or event stream may be silent.
func idleTimeoutOption() option {
	const setting = "streamIdleTimeout"
	stored := func(policy object) string {
		timeout, _ := normalizeTimeout(get[string](policy, "timeout", "http", setting)) // "" if there is none
		return timeout
	}
	return option{
		fields: []string{"idle_timeout"}, kind: traffic, path: "timeout.http." + setting,
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if patch.IdleTimeout == "" {
				return
			}
			timeout, err := normalizeTimeout(patch.IdleTimeout)
			if err != nil {
				fail("idle_timeout", "%v", err)
				return
			}
			patch.IdleTimeout = timeout
		},
		read: func(_ site, from object, to *wire.SiteSpec) { to.IdleTimeout = stored(from) },
		write: func(p *Plan, to object) error {
			if p.patch.IdleTimeout == stored(to) {
				return nil
			}
			timeouts := at(to, "timeout")
			http := at(timeouts, "http")
			if p.patch.IdleTimeout != "" {
				http[setting] = p.patch.IdleTimeout
				return nil
			}
			delete(http, setting)
			if len(http) == 0 {
				delete(timeouts, "http")
			}
			if len(timeouts) == 0 {
				delete(to, "timeout")
			}
			return nil
		},
	}
}

var (
	plainNumber = regexp.MustCompile(`^[0-9]{1,12}$`)
	// durationPart matches a number with its unit at the start of a text.
	durationPart = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *([a-z]+) *`)
)

// normalizeTimeout returns a duration in the notation of the Gateway API, with the largest possible units.
func normalizeTimeout(text string) (string, error) {
	rest := strings.ToLower(strings.TrimSpace(text))
	if plainNumber.MatchString(rest) {
		return "", fmt.Errorf("needs a unit, such as %ss for seconds", rest)
	}
	var nanoseconds float64
	for {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil || durationUnit(part[2]) == 0 {
			return "", fmt.Errorf("must be a duration such as 90s, 1h30m or 1d, not %.40q", text)
		}
		number, _ := strconv.ParseFloat(part[1], 64) // an overflow gives infinity
		nanoseconds += number * float64(durationUnit(part[2]))
		rest = rest[len(part[0]):]
		if rest == "" {
			break
		}
	}
	milliseconds := math.Round(nanoseconds / float64(time.Millisecond))
	tooShort := nanoseconds > 0 && milliseconds == 0 // rounding would turn the timeout off
	if tooShort || milliseconds > float64(longestTimeout.Milliseconds()) {
		return "", errors.New("must be between 1ms and 99999h, or 0s for no limit")
	}
	return formatTimeout(time.Duration(milliseconds) * time.Millisecond), nil
}

// durationUnit returns 0 for an unknown name.
func durationUnit(name string) time.Duration {
	switch name {
	case "ms":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	}
	return 0
}

func formatTimeout(d time.Duration) string {
	if d == 0 {
		return "0s"
	}
	var text strings.Builder
	for _, name := range []string{"h", "m", "s", "ms"} {
		if unit := durationUnit(name); d >= unit {
			fmt.Fprintf(&text, "%d%s", int64(d/unit), name)
			d %= unit
		}
	}
	return text.String()
}
