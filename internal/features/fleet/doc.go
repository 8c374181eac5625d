// Package fleet lists and changes devices: their attributes, groups, states, health and deletion. It also tells the names that
// concern the device groups of a caller from those of others (see [Lookup]).
package fleet
