package tlsfiles

import (
	"crypto/x509"
	"fmt"
	"time"
)

// renewBefore is how long before its end a certificate should have been renewed; one that is
// short-lived, a third of its life.
const renewBefore = 30 * 24 * time.Hour

// Expiry is when the files stop being of use.
type Expiry struct {
	File  string // the first that does
	From  time.Time
	Until time.Time
}

// Expiry reads the files. Of several authorities the last one counts, because an old one
// stays in the file until nobody needs it.
func (f Files) Expiry() (Expiry, error) {
	chain, _, err := certificates(f.Cert)
	if err != nil {
		return Expiry{}, err
	}
	e := Expiry{File: f.Cert}
	e.From, e.Until = period(chain)
	if f.ClientCA == "" {
		return e, nil
	}
	authorities, _, err := certificates(f.ClientCA)
	if err != nil {
		return Expiry{}, err
	}
	if end := latest(authorities); end.Before(e.Until) {
		e = Expiry{File: f.ClientCA, From: oldest(authorities), Until: end}
	}
	return e, nil
}

func oldest(authorities []*x509.Certificate) time.Time {
	from := authorities[0].NotBefore
	for _, c := range authorities {
		if c.NotBefore.Before(from) {
			from = c.NotBefore
		}
	}
	return from
}

// due is by when the files should have been renewed.
func (e Expiry) due() time.Time { return e.Until.Add(-min(renewBefore, e.Until.Sub(e.From)/3)) }

// Warning says that the files have expired, or are due to be renewed; "" before.
func (e Expiry) Warning(now time.Time) string {
	left := e.Until.Sub(now)
	switch {
	case left <= 0:
		return fmt.Sprintf("%s expired at %s: renew it", e.File, stamp(e.Until))
	case now.After(e.due()):
		return fmt.Sprintf("%s expires in %s, at %s: renew it", e.File, rough(left), stamp(e.Until))
	}
	return ""
}

func rough(d time.Duration) string {
	if d >= 48*time.Hour {
		return fmt.Sprintf("%d days", d/(24*time.Hour))
	}
	return fmt.Sprintf("%d hours", d/time.Hour)
}
