package provision

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"time"
)

const (
	// hookWait is how long AWS waits for one.
	hookWait          = 5 * time.Second
	hookAnswerByteMax = 64 << 10
	hookConnections   = 100
)

func newHooks() http.Client {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.MaxConnsPerHost, t.MaxIdleConnsPerHost = hookConnections, hookConnections
	return http.Client{Transport: t, Timeout: hookWait, CheckRedirect: func(*http.Request, []*http.Request) error {
		return errors.New("the hook returned a redirect: configure the target URL instead")
	}}
}

// hookRequest and hookAnswer have the form of AWS's pre-provisioning hook.
type hookRequest struct {
	Claim       string            `json:"claimCertificateId"`
	Certificate string            `json:"certificateId"`
	Template    string            `json:"templateArn"`
	Client      string            `json:"clientId"`
	Parameters  map[string]string `json:"parameters"`
}

type hookAnswer struct {
	Allow     bool              `json:"allowProvisioning"`
	Overrides map[string]string `json:"parameterOverrides"`
}

// ask has the hook of a template decide, and takes over the parameters that it changes.
func (s *Service) ask(ctx context.Context, t *Template, name string, who Caller, own certificate, parameters map[string]string) error {
	q := hookRequest{Certificate: own.id.String(), Template: name, Client: who.Client, Parameters: parameters}
	if c := s.claims.Load().by[who.Claim]; c != nil {
		q.Claim = c.Digest.String()
	}
	a, err := s.callHook(ctx, t.Hook, &q)
	if err != nil {
		s.logger.Warn("provisioning hook failed: devices cannot be provisioned with this template", "template", name, "err", err)
		return denied("the hook of template %s failed: see the node's log", name)
	}
	if !a.Allow {
		return denied("the hook of template %s rejected this device", name)
	}
	maps.Copy(parameters, a.Overrides)
	return nil
}

func (s *Service) callHook(ctx context.Context, address string, q *hookRequest) (a hookAnswer, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return a, err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := s.hooks.Do(req)
	if inner := (*url.Error)(nil); errors.As(err, &inner) {
		return a, inner.Err // without the address, which may have a secret in it
	} else if err != nil {
		return a, err
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(res.Body, hookAnswerByteMax))
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("server returned %s", res.Status)
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}
