package devices

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// certificate reads what a client has shown in TLS.
func (l *Login) certificate(ctx context.Context, c *broker.Credentials, w *claim) error {
	w.chain = c.TLS.PeerCertificates
	leaf := w.chain[0]
	if clock.Now().After(leaf.NotAfter) {
		said := "the certificate expired at " + leaf.NotAfter.UTC().Format(time.RFC3339)
		return refuse(said, said, "issue a new certificate for the device")
	}
	if clock.Now().Before(leaf.NotBefore) {
		said := "the certificate is not valid before " + leaf.NotBefore.UTC().Format(time.RFC3339)
		return refuse(said, said, "check the clock of its issuer")
	}
	if name := l.Authorities.Revoked(w.chain); name != "" {
		return refuse("authority "+name+" has revoked the certificate", "", "issue a new certificate for the device")
	}
	for _, shown := range w.chain { // the first certificate that a revocation list can name
		if n := l.Authorities.Number(shown); n != 0 {
			w.terms = &broker.Terms{Number: n}
			break
		}
	}
	w.proof.Shown = append(w.proof.Shown, credentials.OfCertificate(leaf.Raw))
	name, trusted, err := l.named(ctx, c)
	if err != nil {
		return err
	}
	w.device, w.proof.Vouched, w.trusted = cmp.Or(name, c.Client), name != "", trusted
	w.named = name
	if w.proof.Vouched {
		w.terms = untilExpiry(w.terms, leaf)
	}
	return nil
}

// named is the name in a certificate of an authority that the node trusts.
func (l *Login) named(ctx context.Context, c *broker.Credentials) (name string, trusted bool, err error) {
	if l.trusted() == nil {
		return "", true, nil
	}
	chains := l.verify(c.TLS.PeerCertificates)
	if chains == nil {
		return "", false, nil
	}
	as := *c
	as.TLS = &tls.ConnectionState{VerifiedChains: chains}
	id, err := l.cfg.Names.Authenticate(ctx, as)
	if errors.Is(err, broker.ErrBadCredentials) { // it names nobody, and may be registered for somebody
		err = nil
	}
	return id.Name, true, err
}

// verify finds the chains to an authority that the node trusts; nil for a certificate of somebody else, which is no fault.
func (l *Login) verify(shown []*x509.Certificate) [][]*x509.Certificate {
	roots := l.trusted()
	if roots == nil || len(shown) == 0 { // those of the system would be meant
		return nil
	}
	between := x509.NewCertPool()
	for _, x := range shown[1:] {
		between.AddCert(x)
	}
	chains, _ := shown[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, CurrentTime: clock.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	return chains
}

// unasked says who a client is while the mode is off: whom its certificate names, if the node trusts the authority. TLS has
// not looked at that where devices may come in with a claim, and over HTTP it has asked the authorities of people.
func (l *Login) unasked(ctx context.Context, c *broker.Credentials) (broker.Identity, error) {
	overHTTP := c.Client == ""
	if c.TLS == nil || !overHTTP && len(c.TLS.VerifiedChains) > 0 {
		return l.byName(ctx, c)
	}
	as := *c
	as.TLS = &tls.ConnectionState{VerifiedChains: l.verify(c.TLS.PeerCertificates)}
	if l.cfg.Closed && !overHTTP && as.TLS.VerifiedChains == nil {
		return broker.Identity{}, refuse("the certificate is not signed by a CA in mqtt.tls.client_ca", "", "issue a certificate from one of these CAs, or enable per-device credentials (sluice device logins learn)")
	}
	return l.byName(ctx, &as)
}

func (l *Login) byName(ctx context.Context, c *broker.Credentials) (broker.Identity, error) {
	id, err := l.cfg.Names.Authenticate(ctx, *c)
	if err == nil && c.TLS != nil && len(c.TLS.VerifiedChains) > 0 {
		id.Terms = untilExpiry(id.Terms, c.TLS.VerifiedChains[0][0])
	}
	return id, err
}

// enroll registers a device that comes with a certificate of an authority for the first time.
func (l *Login) enroll(ctx context.Context, c *broker.Credentials, w *claim) (broker.Identity, error) {
	leaf := w.chain[0]
	of, err := l.Authorities.Identify(w.chain, clock.Now())
	switch {
	case errors.Is(err, trust.ErrStranger) && w.named != "" && w.secret != "" && !w.proof.Vouched:
		return broker.Identity{}, refuse(fmt.Sprintf("the certificate is valid for %.150q, but the client also sent another user name, and a password that belongs to no device", w.named), "",
			"remove them from the device, or set mqtt.tls.ignore_password so that the certificate alone decides")
	case errors.Is(err, trust.ErrStranger):
		return broker.Identity{}, refuse(fmt.Sprintf("the certificate, issued by %.150q, does not belong to a device that is allowed to log in", leaf.Issuer), "",
			fmt.Sprintf("register the certificate: sluice device register %s --fingerprint %s; or its CA: sluice ca add", shell(c.Client), credentials.OfCertificate(leaf.Raw).Digest))
	case err != nil:
		return broker.Identity{}, refuse(err.Error(), "", "correct the CA's settings with sluice ca add, or register the device individually")
	}
	if of.Template == "" {
		err = l.Change(ctx, []credentials.Change{{Do: credentials.Enroll, Device: of.Device, Credential: credentials.Credential{
			Shown: credentials.OfCertificate(leaf.Raw), Expires: leaf.NotAfter.Unix(), Note: "authority " + of.Authority}}})[0].Err
	} else if l.cfg.Provision == nil {
		err = fmt.Errorf("provisioning templates are not available on this node: %w", device.ErrInvalid)
	} else {
		of.Device, err = l.cfg.Provision(ctx, &of, c)
	}
	switch {
	case invalid(err) && of.Device == "":
		return broker.Identity{}, refuse(fmt.Sprintf("CA %s issued the certificate, but template %s cannot provision a device from it: %v", of.Authority, of.Template, err), "",
			"correct the template (sluice template set), or register the device individually")
	case invalid(err):
		return broker.Identity{}, refuse(fmt.Sprintf("CA %s issued the certificate, but device %s cannot be registered: %v", of.Authority, of.Device, err), "", "see sluice device credentials "+of.Device)
	case err != nil:
		return broker.Identity{}, err
	}
	l.refusals.logger.Info("new device registered", "device", of.Device, "authority", of.Authority)
	return w.identity(c, of.Device), nil
}

// invalid reports whether the same would be refused again.
func invalid(err error) bool { return errors.Is(err, device.ErrInvalid) }

// learned registers a client under its id with all that it has shown; device.ErrInvalid if an operator has decided
// otherwise, or if it has no name to be learned by. An authority that knows the device names it.
func (l *Login) learned(ctx context.Context, c *broker.Credentials, w *claim) (id broker.Identity, err error) {
	if len(w.chain) > 0 {
		if _, err := l.Authorities.Identify(w.chain, clock.Now()); err == nil {
			return l.enroll(ctx, c, w)
		}
	}
	if !w.trusted || c.Assigned || c.Final || !telemetry.ValidDeviceID(c.Client) {
		return id, device.ErrInvalid
	}
	if err := l.rename(ctx, w, c.Client); err != nil {
		return id, err
	}
	var changes []credentials.Change
	for _, s := range w.proof.Shown {
		is := credentials.Credential{Shown: s, Learned: true}
		if len(w.chain) > 0 && s == credentials.OfCertificate(w.chain[0].Raw) {
			is.Expires = w.chain[0].NotAfter.Unix()
		}
		changes = append(changes, credentials.Change{Do: credentials.Learn, Device: c.Client, Credential: is})
	}
	for _, done := range l.Change(ctx, changes) {
		if done.Err != nil {
			return id, done.Err
		}
	}
	w.proof.Vouched = false
	return w.identity(c, c.Client), nil
}
