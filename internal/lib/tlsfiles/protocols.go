package tlsfiles

import (
	"crypto/tls"
	"slices"
)

// Service is one of several on a port.
type Service struct {
	Protocols []string    // its names for ALPN, the preferred one first
	Config    *tls.Config // made by this package
}

// Shared lets clients choose between services by a protocol that they offer. The first service is for those who offer
// none that is known, and are not turned away for that.
func Shared(services ...Service) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen, protocols := services[0], []string(nil)
		for _, s := range services {
			if slices.ContainsFunc(s.Protocols, func(p string) bool { return slices.Contains(hello.SupportedProtos, p) }) {
				chosen, protocols = s, s.Protocols
				break
			}
		}
		c, err := chosen.Config.GetConfigForClient(hello)
		if err != nil {
			return nil, err
		}
		c = c.Clone()
		c.NextProtos = protocols
		return c, nil
	}}
}
