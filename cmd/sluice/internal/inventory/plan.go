package inventory

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/telemetry"
)

// Plan is what a cluster needs so that the devices of an inventory can come.
type Plan struct {
	Devices  []Device          // in the order of their names
	Policies map[string]string // documents of package internal/auth/policy
	Notes    []Note            // what the lists have and the plan has not
	// Unread are the names that the policies would have whose text is missing or has no translation.
	Unread []string
}

// Plan translates the lists. Unless they are to be enforced, policies only note what they would refuse.
// A policy that all things have is for all devices of the cluster.
func (inv *Inventory) Plan(enforce bool) Plan {
	return inv.ScopedPlan(enforce, func(string) bool { return true })
}

// ScopedPlan is Plan with each policy limited to the things that have it, unless all have it and forAll is true for its name.
func (inv *Inventory) ScopedPlan(enforce bool, forAll func(policy string) bool) Plan {
	devices := inv.devices()
	p := Plan{Policies: map[string]string{}}
	for _, g := range inv.grouped(devices) {
		name := importedName(g.name)
		who, some := map[string]string{"device": "*"}, len(g.users) < len(devices) || !forAll(name)
		if some {
			who = map[string]string{telemetry.FleetPolicy: name}
		}
		text, left, err := policy.FromAWSFor(who, []byte(g.document), !enforce, true)
		for _, what := range left {
			inv.note("policy elements that are skipped", "%s: %s", g.name, what)
		}
		if err != nil {
			inv.note("policies that are not imported", "%s: %s", g.name, strings.ReplaceAll(err.Error(), "\n", "; "))
			p.Unread = append(p.Unread, name)
			continue
		}
		p.Policies[name] = text
		if some {
			for _, i := range g.users {
				devices[i].policies = append(devices[i].policies, name)
			}
		}
	}
	for i := range devices {
		d := &devices[i]
		d.set(inv, telemetry.FleetPolicy, strings.Join(d.policies, ","))
		d.check(inv)
	}
	for name := range inv.listed {
		if inv.policies[name] == nil {
			p.Unread = append(p.Unread, importedName(name))
		}
	}
	p.Devices, p.Notes = devices, inv.notes
	return p
}

// importedName is nobody else's, and can be an item of a list.
func importedName(name string) string {
	return policy.ImportPrefix + strings.ReplaceAll(name, ",", "-")
}

// group is policies that say the same.
type group struct {
	name, document string
	users          []int // devices
}

// grouped are the policies that something has. Many fleets have one for each thing, with its name in it: the variable
// that stands for the name makes one of them.
func (inv *Inventory) grouped(devices []Device) (out []*group) {
	users := map[string][]int{}
	for i := range devices {
		for _, name := range devices[i].policies {
			users[name] = append(users[name], i)
		}
		devices[i].policies = nil // those of the plan come in their place
	}
	for name := range inv.listed {
		if inv.policies[name] == nil {
			inv.note("policies whose document was not exported: run get-policy", "%s", name)
		}
	}
	byDocument := map[string]*group{}
	for _, name := range slices.Sorted(maps.Keys(inv.policies)) {
		of := users[name]
		if len(of) == 0 {
			inv.note("policies not attached to any certificate or thing group", "%s", name)
			continue
		}
		text := inner(inv.policies[name])
		if len(of) == 1 && devices[of[0]].Thing {
			text = general(text, devices[of[0]].Name)
		}
		g := byDocument[text]
		if g == nil {
			g = &group{name: name, document: text}
			byDocument[text] = g
			out = append(out, g)
		}
		g.users = append(g.users, of...)
	}
	for _, g := range out {
		slices.Sort(g.users)
		g.users = slices.Compact(g.users)
	}
	return out
}

// inner is the document in what get-policy prints.
func inner(raw json.RawMessage) string {
	var file struct{ PolicyDocument json.RawMessage }
	_ = json.Unmarshal(raw, &file) // it was read before
	text := ""
	if json.Unmarshal(file.PolicyDocument, &text) != nil {
		text = string(file.PolicyDocument)
	}
	return text
}

// general puts the variable for a thing's name in its place wherever it is a whole level of a topic, or a client id. For
// the thing itself nothing changes.
func general(text, thing string) string {
	const variable = "${iot:Connection.Thing.ThingName}"
	for _, end := range []string{`/`, `"`} {
		for strings.Contains(text, "/"+thing+end) {
			text = strings.ReplaceAll(text, "/"+thing+end, "/"+variable+end)
		}
	}
	return text
}

// check takes away what a device cannot have here.
func (d *Device) check(inv *Inventory) {
	if !telemetry.ValidDeviceID(d.Name) {
		inv.note("things whose names are not valid device ids", "%s", d.Name)
	}
	var list []telemetry.Attribute
	for k, v := range d.Attributes {
		one := telemetry.Attribute{Key: k, Value: v}
		if err := telemetry.CheckAttributes([]telemetry.Attribute{one}); err != nil {
			inv.note("attributes that are skipped", "%s: %v", d.Name, err)
			delete(d.Attributes, k)
			continue
		}
		list = append(list, one)
	}
	slices.SortFunc(list, func(a, b telemetry.Attribute) int { return cmp.Compare(a.Key, b.Key) })
	if err := telemetry.CheckAttributes(list); err != nil {
		inv.note("attributes that are skipped", "all of %s: %v", d.Name, err)
		d.Attributes = nil
	}
}
