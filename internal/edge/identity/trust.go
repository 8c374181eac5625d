package identity

import (
	"context"
	"strings"
	"time"
)

// pause waits, and stores the CAs that the cluster announces meanwhile. It reports whether ctx is still active.
func (r *Renewer) pause(ctx context.Context, d time.Duration) bool {
	for end := time.After(d); ; {
		select {
		case <-ctx.Done():
			return false
		case <-end:
			return true
		case bundle := <-r.bundles:
			id, err := Load(r.dir)
			if err == nil && id.follow(bundle) {
				r.logger.Info("the cluster's CA has changed", "rotating", id.rotating())
				err = id.Save(r.dir)
			}
			if err != nil {
				r.problem.Store(new("cannot store the cluster's new CA: " + err.Error()))
			}
		}
	}
}

// follow adopts the cluster's CAs if the agent trusts one of them, and reports whether that changed anything. It keeps the
// operator's other CAs. An agent that trusts none of them reaches a port with another certificate.
func (id *Identity) follow(bundle []byte) bool {
	announced, err := ParseCA(bundle)
	if err != nil || announced == id.Announced {
		return false
	}
	trusted, others := false, id.CA
	for _, certificate := range splitPEM(announced) {
		trusted = trusted || strings.Contains(id.CA, certificate)
	}
	if !trusted {
		return false
	}
	for _, certificate := range splitPEM(id.Announced + announced) {
		others = strings.ReplaceAll(others, certificate, "")
	}
	id.CA, id.Announced = others+announced, announced
	return true
}

// rotating reports whether the last announcement had an old and a new CA.
func (id *Identity) rotating() bool { return len(splitPEM(id.Announced)) > 1 }

// splitPEM splits a result of ParseCA.
func splitPEM(text string) []string {
	parts := strings.SplitAfter(text, "-----END CERTIFICATE-----\n")
	return parts[:len(parts)-1]
}
