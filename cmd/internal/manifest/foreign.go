package manifest

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	// ownKey matches a key that makes a file one of ours, even if it embeds another program's, as a
	// ConfigMap may.
	ownKey = regexp.MustCompile(`(?im)^[-\s{\["']*(apiVersion|kind|@type|sites|resources|static_resources)["']? *:`)

	caddyDirective   = regexp.MustCompile(`(?m)^[ \t]*(reverse_proxy|file_server|php_fastcgi|redir|respond)([ \t]+:?[^:\s]|\s*$)`)
	nginxDirective   = regexp.MustCompile(`(?m)(^|[{;])[ \t]*(proxy_pass|fastcgi_pass|server_name|listen|worker_processes)[ \t]+[^;\n]+;`)
	haproxySection   = regexp.MustCompile(`(?m)^(frontend|backend|listen)[ \t]+[-\w.]+\s*$`)
	apacheSection    = regexp.MustCompile(`(?im)^[ \t]*<VirtualHost[ \t]`)
	composeServices  = regexp.MustCompile(`(?m)^services *:`)
	composeContainer = regexp.MustCompile(`(?m)(^[ \t]+|[{,] *)(image|build) *:`)
)

// foreignError is the error for a file that [ForeignFormat] has recognised.
type foreignError struct {
	error

	// cause is the error that the file would get otherwise, if any.
	cause error
}

// ForeignFormat describes the file of another program, and says what to do instead. It returns "" for
// any other file. It only guesses, so call it for files that could not be used.
func ForeignFormat(name string, text []byte) string {
	const (
		unread = "this looks like %s, which ecpctl does not read; "
		proxy  = unread + `create each site with "ecpctl expose HOST TARGET", or list the sites in a file for "ecpctl sites apply"`
	)
	base := strings.ToLower(filepath.Base(name))
	switch {
	case ownKey.Match(text):
		return ""
	case composeServices.Match(text) && composeContainer.Match(text):
		return fmt.Sprintf(unread, "a Compose file") +
			`start the containers with Compose, and then run "ecpctl expose HOST 127.0.0.1:PORT" for each published port`
	case nginxDirective.Match(text), base == "nginx.conf":
		return fmt.Sprintf(proxy, "an nginx configuration")
	case caddyDirective.Match(text), base == "caddyfile":
		return fmt.Sprintf(proxy, "a Caddyfile")
	case haproxySection.Match(text):
		return fmt.Sprintf(proxy, "an HAProxy configuration")
	case apacheSection.Match(text):
		return fmt.Sprintf(proxy, "an Apache configuration")
	}
	return ""
}
