// Package partial checks that a zone which fails in part harms clients no more than one that is switched off.
//
// `make faults-partial` runs its tests, as root. Each starts three or six nodes in network namespaces, with Paho devices and
// gateways behind the HAProxy configuration of the manual. It impairs zone c, measures from 30 s later, kills the zone, and
// measures again. `make faults-uniform` checks the opposite: no verdict under uniform overload or with distant zones.
package partial
