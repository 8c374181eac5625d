package inventory

import (
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// An import leaves checksums in the cluster, by which the next one tells changes at AWS from changes by an operator.
// FORMAT.md describes them.
const (
	// ImportedAttribute has the checksums of a device's imported attributes.
	ImportedAttribute = telemetry.FleetPrefix + "aws_import"
	checksumComment   = "# checksum of the import: "

	keySumBytes   = 4
	valueSumBytes = 6
)

// Mode is the first line of an imported policy, which says when it is in force.
type Mode string

// The modes.
const (
	Enforced Mode = ""
	Auto     Mode = "dry_run: auto\n" // in force as soon as another policy is
	DryRun   Mode = "dry_run: true\n" // for clusters that do not know Auto yet
)

var (
	modeLine     = regexp.MustCompile(`(?m)^dry_run:.*\n?`)
	checksumLine = regexp.MustCompile(`(?m)^` + checksumComment + `(\S*)\n?`)
)

func checksum(text string, size int) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:size]
}

func policyChecksum(mode Mode, rules string) string { return checksum(string(mode)+rules, 16) }

// PolicyText is the document that an import stores for the rules of an enforced Plan.
func PolicyText(rules string, mode Mode) string {
	return string(mode) + rules + checksumComment + policyChecksum(mode, rules) + "\n"
}

// Enforce returns a document without its dry_run line.
func Enforce(text string) string { return modeLine.ReplaceAllString(text, "") }

// Edited reports whether an operator has changed a stored policy, other than by putting it in force. A policy without a
// checksum counts as edited unless it has the given rules.
func Edited(stored, rules string) bool {
	own := Enforce(checksumLine.ReplaceAllString(stored, ""))
	sum := checksumLine.FindStringSubmatch(stored)
	if sum == nil {
		return own != rules
	}
	mode := Mode(modeLine.FindString(stored))
	return !slices.ContainsFunc([]Mode{Enforced, Auto, DryRun}, func(m Mode) bool {
		return (mode == m || mode == Enforced) && sum[1] == policyChecksum(m, own)
	})
}

// ForAllDevices reports whether a stored policy is not limited to the devices that name it in fleet.policy.
func ForAllDevices(stored string) bool {
	return strings.Contains(stored, `device: ["*"]`) && !strings.Contains(stored, telemetry.FleetPolicy)
}

// Wanted are the attributes of a device of the plan, given those that it has. It keeps its unread policies, whose stored
// rules may deny something.
func (p *Plan) Wanted(d *Device, have map[string]string) map[string]string {
	var kept []string
	for name := range telemetry.Items(have[telemetry.FleetPolicy]) {
		if slices.Contains(p.Unread, name) {
			kept = append(kept, name)
		}
	}
	if kept == nil {
		return d.Attributes
	}
	want := map[string]string{}
	maps.Copy(want, d.Attributes)
	kept = slices.AppendSeq(kept, telemetry.Items(want[telemetry.FleetPolicy]))
	slices.Sort(kept)
	want[telemetry.FleetPolicy] = strings.Join(slices.Compact(kept), ",")
	return want
}

// AttributeMerge says how imported attributes are combined with those of a device.
type AttributeMerge struct {
	Overwrite bool // changes by operators are discarded
	Remove    bool // the lists are complete: imported attributes that they no longer have are removed
}

// Apply is a three-way merge. It returns all attributes of the device, and the names of those that have changed both at
// AWS and in the cluster, which keep the cluster's value.
func (m AttributeMerge) Apply(have, want map[string]string) (all map[string]string, conflicts []string) {
	before := map[string]string{} // checksums of the values of the last import, by the checksums of their keys
	for sums := have[ImportedAttribute]; len(sums) >= keySumBytes+valueSumBytes; sums = sums[keySumBytes+valueSumBytes:] {
		before[sums[:keySumBytes]] = sums[keySumBytes:][:valueSumBytes]
	}
	all, after := map[string]string{}, map[string]string{}
	maps.Copy(all, have)
	if !m.Remove {
		maps.Copy(after, before)
	}
	for key, value := range have {
		_, wanted := want[key]
		if last, imported := before[checksum(key, keySumBytes)]; m.Remove && imported && !wanted && (m.Overwrite || last == checksum(value, valueSumBytes)) {
			delete(all, key)
		}
	}
	for key, value := range want {
		last, imported := before[checksum(key, keySumBytes)]
		local, exists := have[key]
		sum := checksum(value, valueSumBytes)
		switch {
		case m.Overwrite, !imported, exists && (local == value || checksum(local, valueSumBytes) == last):
			all[key] = value
		case sum != last:
			conflicts, sum = append(conflicts, key), last // every import reports it until it is resolved
		}
		after[checksum(key, keySumBytes)] = sum
	}
	delete(all, ImportedAttribute)
	for _, key := range slices.Sorted(maps.Keys(after)) {
		all[ImportedAttribute] += key + after[key]
	}
	slices.Sort(conflicts)
	return all, conflicts
}
