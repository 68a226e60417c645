package problem

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/fsm"
)

// rewording replaces one error message of package fsm with a clearer one. The messages cannot be
// changed in fsm itself: results are stored in the replicated state and count towards its quotas,
// so all versions must produce the same bytes.
type rewording struct {
	code fsm.Code
	// from is the format string in fsm. to receives each of its arguments as a string, exactly as
	// fsm formatted it, so names and other user input pass through unchanged.
	from, to string
}

var rewordings = []rewording{
	{
		fsm.CodeApplyFailed,
		"a mistake in this program keeps it from applying the command: %v, at %s",
		"a bug in the control plane prevented the command from being applied: %s, at %s",
	},
	{
		fsm.CodeCertificateNotFound,
		"tenant %q has no certificate %q that is renewed",
		"tenant %s has no managed certificate %s",
	},
	{
		fsm.CodeEndpointsNotFound,
		"tenant %q has no endpoints of %q",
		"tenant %s has no endpoints for service %s",
	},
	{
		fsm.CodeFleetHasProxies,
		"fleet %q has %d connected proxies; they would keep their configuration",
		"fleet %s has connected proxies (%s), which would keep their current configuration if it were deleted",
	},
	{
		fsm.CodeHasSource,
		"service %q gets its endpoints from the source %q: " +
			"`ecpctl endpoints put` and `rollback` put others beside them (--add), or in their place (--instead)",
		"service %s gets its endpoints from the source %s: " +
			"run `ecpctl endpoints put` or `rollback` with --add to supplement the discovered endpoints, or with --instead to override them",
	},
	{
		fsm.CodeHasSource,
		"service %q gets all its endpoints from the source %q: take it out there",
		"service %s gets all its endpoints from the source %s: remove the service from that source instead",
	},
	{
		fsm.CodeInUse,
		"%s %q of fleet %q needs it, in revision %d",
		"still in use by %s %s of fleet %s (revision %s); " +
			"if a later revision removes the reference, the use ends once that revision is stable",
	},
	{
		fsm.CodeInUse,
		"source %q needs it",
		"still in use by source %s",
	},
	{
		fsm.CodeInUse,
		"%s needs the endpoints of service %q, which only the source %q has found",
		"%s needs the endpoints of service %s, which only the source %s provides",
	},
	{
		fsm.CodeInvalid,
		"a fleet needs its tenant",
		"a role for a fleet must also specify the tenant",
	},
	{
		fsm.CodeInvalid,
		"the backup belongs to no cluster",
		"the backup has no cluster ID",
	},
	{
		fsm.CodeInvalid,
		"strategy: it has %d steps, from 1 to %d are allowed",
		"a rollout strategy must have 1 to %[2]s steps, not %[1]s",
	},
	{
		fsm.CodeInvalid,
		"strategy: timeout and bake are times of up to a week",
		"\"timeout\" must be positive, \"bake\" must not be negative, and neither may exceed one week",
	},
	{
		fsm.CodeInvalid,
		"strategy: tolerate is a percentage",
		"\"tolerate\" must be between 0%% and 100%%",
	},
	{
		fsm.CodeInvalid,
		"strategy: step %d needs one of proxies, selector and percent",
		"step %s must have exactly one of \"proxies\", \"selector\", \"percent\" and \"per: zone\"",
	},
	{
		fsm.CodeInvalid,
		"strategy: step %d: percent is from 0 to 100",
		"step %s: percent must be between 0 and 100",
	},
	{
		fsm.CodeInvalid,
		"strategy: step %d: bake is a time of up to a week",
		"step %s: the bake time must be between 0s and one week",
	},
	{
		fsm.CodeInvalid,
		"strategy: step %d: a selector is like \"zone=eu,canary=true\"",
		"step %s: selector must have the form \"zone=eu,canary=true\"",
	},
	{
		fsm.CodeLevelUnsupported,
		"feature level %d is above %d, which this binary supports",
		"feature level %s is not supported: this binary supports levels up to %s",
	},
	{
		fsm.CodeNoRollout,
		"no rollout of fleet %q is under way",
		"fleet %s has no rollout in progress",
	},
	{
		fsm.CodeNoRollout,
		"the change of fleet %q has reached all proxies already",
		"the rollout of fleet %s has already reached all proxies",
	},
	{
		fsm.CodeOutboxFull,
		"the archive is behind: %d bytes of events wait for it; writes are refused until it has taken some",
		"the archive outbox is full: %s bytes of events are waiting to be archived; configuration changes are rejected until there is room",
	},
	{
		fsm.CodeQuotaExceeded,
		"the cluster has %d %s of its own, at most %d are allowed; delete some",
		"there are already %s cluster-wide %s and the limit is %s; delete some",
	},
	{
		fsm.CodeRejectedBefore,
		"revision %d was the same change, and a proxy has rejected it: %s",
		"a proxy already rejected the same change in revision %s: %s",
	},
	{
		fsm.CodeTenantProtected,
		"the tenant %q is always there",
		"tenant %s is built in and cannot be deleted",
	},
	{
		fsm.CodeUnavailable,
		"earlier parts of the command are missing; nothing was written",
		"part of a large write was lost during replication; nothing was written, so it is safe to retry",
	},
	{
		fsm.CodeWouldShrink,
		"fleet %q would have %d of its %d %ss",
		"the change would leave fleet %s with only %s of its %s %ss",
	},
}

// Detail returns the detail of an error from package fsm as the API shows it.
func Detail(e *fsm.Error) string {
	for _, r := range rewordings {
		if r.code != e.Code {
			continue
		}
		if args, ok := matchFormat(r.from, e.Detail); ok {
			return fmt.Sprintf(r.to, args...)
		}
	}
	return e.Detail
}

// matchFormat reports whether the whole text was produced by format, and returns the text of each
// argument. It supports %q, %d, %s and %v, without flags.
func matchFormat(format, text string) (args []any, ok bool) {
	for {
		literal, rest, hasVerb := strings.Cut(format, "%")
		if text, ok = strings.CutPrefix(text, literal); !ok || !hasVerb {
			return args, ok && text == ""
		}
		format = rest[1:]
		var arg string
		switch next, _, moreVerbs := strings.Cut(format, "%"); {
		case rest[0] == 'q':
			arg, _ = strconv.QuotedPrefix(text) // "" if text does not start with a quoted string
		case rest[0] == 'd':
			arg = text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]
		case moreVerbs:
			arg, _, _ = strings.Cut(text, next)
		default:
			arg = strings.TrimSuffix(text, next)
		}
		args, text = append(args, arg), text[len(arg):]
	}
}
