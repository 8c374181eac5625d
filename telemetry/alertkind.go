package telemetry

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// AlertKind is the origin of an alert.
type AlertKind string

// The kinds of alerts.
const (
	AlertDetector AlertKind = "detector" // the built-in detectors, including missing data
	AlertRule     AlertKind = "rule"
	AlertModel    AlertKind = "model"    // a trained model
	AlertGateway  AlertKind = "gateway"  // an edge gateway is offline, cloned, or has lost data
	AlertExternal AlertKind = "external" // a finding of another program
	AlertCluster  AlertKind = "cluster"  // a cluster alarm; only in notifications
)

// Typed returns the alert with Kind, Rule, Detail and the flags set. Records of earlier releases, of edge agents and of
// posted findings encode these in the ID, the cause and the shares.
func (a Anomaly) Typed() Anomaly {
	if a.Kind != "" {
		return a
	}
	a.Backlog = a.Past()
	rule, isRule := strings.CutPrefix(a.Cause, "health: ")
	switch source := a.Source(); {
	case strings.HasPrefix(source, "model."):
		a.Kind, a.Shares, a.Detail = AlertModel, "", a.Shares
	case source == "edge-site":
		a.Kind, a.Shares, a.Detail = AlertGateway, "", a.Shares
	case source != "":
		a.Kind, a.Shares, a.Detail = AlertExternal, "", a.Shares
	case isRule:
		a.Kind, a.Shares, a.Detail = AlertRule, "", a.Shares
		a.Rule = rule
		a.Compared = strings.Contains(a.ID, "-r")
	default:
		a.Shares, a.Detail = a.Description()
		a.Kind = AlertDetector
	}
	return a
}

// AlertAttributes is an immutable set of device attributes. Each key and value is its decimal length, a colon and its text.
type AlertAttributes string

// alertAttributesBytesMax keeps an alert small even if its device has long attributes.
const alertAttributesBytesMax = 1024

// NewAlertAttributes encodes the groups, and then the shortest attributes up to 1 KiB. It reorders the list.
func NewAlertAttributes(list []Attribute) AlertAttributes {
	size := func(a Attribute) int {
		if a.Key == FleetGroup {
			return 0
		}
		return len(a.Key) + len(a.Value)
	}
	slices.SortFunc(list, func(a, b Attribute) int { return cmp.Or(size(a)-size(b), strings.Compare(a.Key, b.Key)) })
	var b []byte
	room := alertAttributesBytesMax
	for _, a := range list {
		if room -= size(a); room < 0 {
			break
		}
		for _, text := range [...]string{a.Key, a.Value} {
			b = append(strconv.AppendInt(b, int64(len(text)), 10), ':')
			b = append(b, text...)
		}
	}
	return AlertAttributes(b)
}

// All yields the keys and values.
func (a AlertAttributes) All() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for rest := string(a); rest != ""; {
			var key, value string
			key, rest = cutCounted(rest)
			value, rest = cutCounted(rest)
			if key == "" || !yield(key, value) {
				return
			}
		}
	}
}

// Value returns the value of an attribute.
func (a AlertAttributes) Value(key string) (string, bool) {
	for k, value := range a.All() {
		if k == key {
			return value, true
		}
	}
	return "", false
}

// cutCounted returns empty strings for invalid input.
func cutCounted(s string) (text, rest string) {
	digits, rest, _ := strings.Cut(s, ":")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 0 || n > len(rest) {
		return "", ""
	}
	return rest[:n], rest[n:]
}
