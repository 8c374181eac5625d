package node

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Kubernetes puts variables into every pod that describe the Services of its namespace. Those
// of a Service named sluice, sluice-mqtt and so on begin as ours do, and one could have the
// name of a key: sluice-mqtt with mqtt.port, for example. They are told apart by what is in them.

// serviceHost is the variable that every Service with an address has.
const serviceHost = "_SERVICE_HOST"

// serviceVariables is what follows a Service's name, with the values it can have.
var serviceVariables = []serviceVariable{
	{regexp.MustCompile(`^` + serviceHost + `$`), address},
	{regexp.MustCompile(`^_SERVICE_PORT(_[A-Z0-9_]+)?$`), number},
	{regexp.MustCompile(`^_PORT(_\d+_(TCP|UDP|SCTP))?$`), regexp.MustCompile(`^(tcp|udp|sctp)://`)},
	{regexp.MustCompile(`^_PORT_\d+_(TCP|UDP|SCTP)_PORT$`), number},
	{regexp.MustCompile(`^_PORT_\d+_(TCP|UDP|SCTP)_PROTO$`), regexp.MustCompile(`^(tcp|udp|sctp)$`)},
	{regexp.MustCompile(`^_PORT_\d+_(TCP|UDP|SCTP)_ADDR$`), address},
}

type serviceVariable struct{ name, value *regexp.Regexp }

var address = regexp.MustCompile(`^[0-9a-fA-F.:]+$`)

var number = regexp.MustCompile(`^\d+$`)

// ServicesIn names the Services, as their variables begin, that Kubernetes describes in the
// environment and that could be taken for settings.
func ServicesIn(environ []string) []string {
	_, services := withoutServices(environ)
	return services
}

// withoutServices leaves out the variables of Kubernetes' Services, and names those.
func withoutServices(environ []string) (rest, services []string) {
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		service, ok := strings.CutSuffix(name, serviceHost)
		if _, err := netip.ParseAddr(value); err == nil && ok && strings.HasPrefix(name, envPrefix) {
			services = append(services, service)
		}
	}
	for _, v := range environ {
		if !ofService(services, v) {
			rest = append(rest, v)
		}
	}
	return rest, services
}

func ofService(services []string, variable string) bool {
	name, value, _ := strings.Cut(variable, "=")
	return slices.ContainsFunc(services, func(service string) bool {
		rest, ok := strings.CutPrefix(name, service)
		return ok && slices.ContainsFunc(serviceVariables, func(v serviceVariable) bool {
			return v.name.MatchString(rest) && v.value.MatchString(value)
		})
	})
}
