package opcua

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"
)

// endpoint is a combination of security settings that both sides accept.
type endpoint struct {
	mode        ua.MessageSecurityMode
	policy      string
	certificate []byte // of the server, without its chain; nil if it is not needed
	tokenID     string // of the user token policy
	tokenPolicy string // encrypts the password
}

// discover asks for the server's endpoints. The response is not authenticated, so it cannot weaken the configured security.
func discover(ctx context.Context, cfg Config) (endpoint, error) {
	ch, err := openChannel(ctx, cfg, endpoint{mode: ua.MessageSecurityModeNone, policy: ua.SecurityPolicyURINone}, identity{})
	if err != nil {
		return endpoint{}, err
	}
	defer ch.close()
	res, err := call[*ua.GetEndpointsResponse](ctx, ch, &ua.GetEndpointsRequest{EndpointURL: cfg.url()})
	if err != nil {
		return endpoint{}, err
	}
	return cfg.selectEndpoint(res.Endpoints)
}

// policies returns the acceptable security policies in order of preference.
func (c Config) policies() []string {
	switch {
	case !c.secure():
		return []string{ua.SecurityPolicyURINone}
	case c.SecurityPolicy != "":
		return []string{securityPolicies[normalize(c.SecurityPolicy)]}
	}
	return currentPolicies
}

var currentPolicies = []string{ua.SecurityPolicyURIBasic256Sha256, ua.SecurityPolicyURIAes256Sha256RsaPss, ua.SecurityPolicyURIAes128Sha256RsaOaep}

func (c Config) selectEndpoint(offered []*ua.EndpointDescription) (endpoint, error) {
	var refusal error
	for _, policy := range c.policies() {
		for _, d := range offered {
			if d.SecurityMode != c.mode() || d.SecurityPolicyURI != policy || strings.Contains(d.TransportProfileURI, "/https-") {
				continue
			}
			e, err := c.accept(d)
			if err == nil {
				return e, nil
			}
			refusal = cmp.Or(refusal, err)
		}
	}
	var names []string
	for _, d := range offered {
		names = append(names, strings.TrimPrefix(d.SecurityMode.String(), "MessageSecurityMode")+"/"+strings.TrimPrefix(d.SecurityPolicyURI, ua.SecurityPolicyURIPrefix))
	}
	slices.Sort(names)
	return endpoint{}, cmp.Or(refusal,
		fmt.Errorf("no endpoint matches security_mode and security_policy; the server offers %.400q", strings.Join(slices.Compact(names), ", ")))
}

func (c Config) accept(d *ua.EndpointDescription) (e endpoint, err error) {
	e = endpoint{mode: d.SecurityMode, policy: d.SecurityPolicyURI}
	if err := e.selectToken(d.UserIdentityTokens, c.Username != ""); err != nil {
		return e, err
	}
	encryptsPassword := c.Username != "" && e.tokenPolicy != ua.SecurityPolicyURINone
	if c.Username != "" && !encryptsPassword && e.mode != ua.MessageSecurityModeSignAndEncrypt && !c.InsecurePassword {
		return e, errors.New("the server asks for an unencrypted password; use security_mode SignAndEncrypt, or set insecure_password")
	}
	if c.secure() || encryptsPassword {
		e.certificate, err = c.verify(d.ServerCertificate)
	}
	return e, err
}

// selectToken picks the user token policy with the best encryption.
func (e *endpoint) selectToken(offered []*ua.UserTokenPolicy, login bool) error {
	kind, err := ua.UserTokenTypeAnonymous, errors.New("the server does not allow anonymous access; set username and password")
	if login {
		kind, err = ua.UserTokenTypeUserName, errors.New("the server does not offer a login with username and password")
	}
	for _, policy := range slices.Concat(currentPolicies, []string{ua.SecurityPolicyURIBasic256, ua.SecurityPolicyURIBasic128Rsa15, ua.SecurityPolicyURINone}) {
		for _, t := range offered {
			if t.TokenType == kind && (!login || cmp.Or(t.SecurityPolicyURI, e.policy) == policy) {
				e.tokenID, e.tokenPolicy = t.PolicyID, policy
				return nil
			}
		}
	}
	return err
}

// verify returns the first certificate of a chain if it is the configured one.
func (c Config) verify(chain []byte) ([]byte, error) {
	leaf, err := uapolicy.ParseCertificate(chain)
	if err != nil {
		return nil, fmt.Errorf("parse the server's certificate: %w", err)
	}
	sum := fmt.Sprintf("%x", sha256.Sum256(leaf.Raw))
	if sum == normalize(c.ServerSHA256) || c.ServerSHA256 == "" && !c.secure() && c.InsecurePassword {
		return slices.Clone(leaf.Raw), nil
	}
	return nil, fmt.Errorf("the server's certificate (SHA-1 thumbprint %x) is not trusted; if it is the right one, set server_sha256: %s",
		uapolicy.Thumbprint(leaf.Raw), sum)
}
