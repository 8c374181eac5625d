// Package discovery writes the rules of a mapping from what devices tell Home Assistant about themselves:
// the retained messages under homeassistant/, of one entity or of a whole device.
//
// It translates the topics with states, their units and names, and the forms of value_template that devices
// use. What it cannot translate it names; nothing is guessed.
package discovery
