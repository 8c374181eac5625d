// Package sim keeps an import path of release 4e0a2cd, which exported nothing.
//
// Deprecated: the simulation is in [github.com/sluice-iot/sluice/bench/sim].
package sim
