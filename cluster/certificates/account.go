package certificates

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// login returns the account that a key has at an issuer's CA, and registers it if necessary. The caller
// has pinged the CA.
func (r *Renewer) login(ctx context.Context, c *client, issuer *fsmpb.Issuer, own *fsmpb.Account) (acme.Account, error) {
	key, err := r.accountKey(own)
	if err != nil {
		return acme.Account{}, err
	}
	spec, account := issuer.GetSpec(), acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if email := spec.GetEmail(); email != "" {
		account.Contact = []string{"mailto:" + email}
	}
	if kid := spec.GetEabKid(); kid != "" {
		// A binding may be single-use, so it is sent only if the account does not exist yet.
		if existing, err := c.GetAccount(ctx, acme.Account{PrivateKey: key}); !isRejection(err) {
			return existing, err
		}
		mac, err := r.Keys.Open(issuer.GetTenant(), fsm.SealedIssuer(issuer.GetName()), spec.GetKeyId(), spec.GetSealed())
		if err != nil {
			return acme.Account{}, fmt.Errorf("external account binding (EAB) key: %w", err)
		}
		if err := account.SetExternalAccountBinding(ctx, c.Client, acme.EAB{KeyID: kid, MACKey: string(mac)}); err != nil {
			return acme.Account{}, err
		}
	}
	return c.NewAccount(ctx, account)
}

// RegisterAccount registers a new account key with an issuer's CA. Neither has to be in the state
// yet. It may be called on any node.
func (r *Renewer) RegisterAccount(ctx context.Context, issuer *fsmpb.Issuer, account *fsmpb.Account) error {
	c, err := r.clientFor(issuer.GetSpec())
	if err != nil {
		return err
	}
	if err := c.ping(ctx); err != nil {
		return err
	}
	if _, err := r.login(ctx, c, issuer, account); err != nil {
		return errors.New(detailOf(err))
	}
	return nil
}

// CloseAccount deactivates the account of a replaced key at an issuer's CA. It succeeds if the CA
// has no such account. It may be called on any node.
func (r *Renewer) CloseAccount(ctx context.Context, issuer *fsmpb.IssuerSpec, old *fsmpb.Account) error {
	c, err := r.clientFor(issuer)
	if err != nil {
		return err
	}
	key, err := r.accountKey(old)
	if err != nil {
		return err
	}
	if err := c.ping(ctx); err != nil {
		return err
	}
	account, err := c.GetAccount(ctx, acme.Account{PrivateKey: key})
	if p, ok := errors.AsType[acme.Problem](err); ok && p.Type == acme.ProblemTypeAccountDoesNotExist {
		return nil
	} else if err != nil {
		return err
	}
	_, err = c.UpdateAccount(ctx, acme.Account{PrivateKey: key, Location: account.Location, Status: acme.StatusDeactivated})
	return err
}

func (r *Renewer) accountKey(own *fsmpb.Account) (crypto.Signer, error) {
	plain, err := r.Keys.Open(own.GetTenant(), fsm.SealedAccount, own.GetKeyId(), own.GetSealed())
	if err != nil {
		return nil, fmt.Errorf("ACME account key: %w", err)
	}
	return signer(plain)
}

func signer(der []byte) (crypto.Signer, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	own, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a private key of type %T cannot sign", key)
	}
	return own, nil
}
