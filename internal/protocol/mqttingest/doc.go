// Package mqttingest holds the rules that the cluster's broker and the edge agent's broker share: the valid topics, and
// the reason codes that acknowledge a publish. It has no state.
package mqttingest
