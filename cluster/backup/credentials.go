package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// credentialChain takes the first credentials from the environment, the profile and the role.
// Unlike minio-go's chain, it keeps the providers' errors. Without credentials, requests are
// anonymous, which some buckets accept.
type credentialChain struct {
	environment, profile, role credentials.Provider

	// current is the provider of the credentials in use, nil for none. It and warned are protected
	// by the lock of credentials.Credentials.
	current credentials.Provider
	// warned is the last reported error of AWS_PROFILE.
	warned string

	mu  sync.Mutex
	log *slog.Logger
	// failures has the providers' errors if the last attempt found no credentials.
	failures []string
}

func newCredentialChain(role credentials.Provider) *credentialChain {
	return &credentialChain{
		environment: &credentials.EnvAWS{}, profile: &credentials.FileAWSCredentials{}, role: role,
		log: slog.New(slog.DiscardHandler),
	}
}

// Retrieve implements credentials.Provider.
func (c *credentialChain) Retrieve() (credentials.Value, error) {
	return c.RetrieveWithCredContext(nil)
}

// RetrieveWithCredContext implements credentials.Provider.
func (c *credentialChain) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	var failures []string
	for _, provider := range []credentials.Provider{c.environment, c.profile, c.role} {
		value, err := provider.RetrieveWithCredContext(cc)
		if value.AccessKeyID != "" || value.SecretAccessKey != "" {
			c.current = provider
			c.setFailures(nil)
			return value, nil
		}
		if provider == c.profile {
			err = profileError(err)
			c.warnAboutProfile(err)
		} else if err != nil { // the environment never fails
			err = fmt.Errorf("AWS role: %w", err)
		}
		if err != nil {
			failures = append(failures, err.Error())
		}
	}
	c.current = nil
	c.setFailures(failures)
	return credentials.Value{SignerType: credentials.SignatureAnonymous}, nil
}

// IsExpired implements credentials.Provider.
func (c *credentialChain) IsExpired() bool { return c.current == nil || c.current.IsExpired() }

// profileError explains why the profile has no credentials, given its provider's result. It returns
// nil if no profile was meant to have any.
func profileError(err error) error {
	name := os.Getenv("AWS_PROFILE")
	absent := err == nil || errors.Is(err, fs.ErrNotExist)
	switch {
	case name == "" && absent:
		return nil
	case err == nil:
		err = errors.New("it has no access key, and role_arn is not supported")
	case ini.IsErrDelimiterNotFound(err), ini.IsErrEmptyKeyName(err):
		// The parser's error quotes the line, which may be a secret.
		err = errors.New("the credentials file or the config file has a syntax error")
	}
	return fmt.Errorf("AWS profile %q: %w", cmp.Or(name, "default"), err)
}

// warnAboutProfile logs each new error of a profile that the operator has chosen. Backups may still
// succeed, but as another identity.
func (c *credentialChain) warnAboutProfile(err error) {
	if os.Getenv("AWS_PROFILE") == "" || err.Error() == c.warned {
		return
	}
	c.warned = err.Error()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log.Warn("cannot use AWS_PROFILE; trying the role of the machine or pod instead", "error", err)
}

func (c *credentialChain) setLogger(log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
}

func (c *credentialChain) setFailures(failures []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = failures
}

// whyEmpty returns the errors of the last attempt in parentheses, or "" if there were none. The
// chain may be nil.
func (c *credentialChain) whyEmpty() string {
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) == 0 {
		return ""
	}
	return " (" + strings.Join(c.failures, "; ") + ")"
}
