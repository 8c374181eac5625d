package inventory

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// Inventory is what the lists say together.
type Inventory struct {
	all          map[string]*Thing
	certificates map[string]*certificate
	policies     map[string]json.RawMessage
	targets      map[string]map[string]bool // of policies: certificate ids, and groups with a slash before them
	listed       map[string]bool            // policies
	asked        map[string]string          // things whose principals are known, and the file
	pages        map[string]pages
	notes        []Note
}

type certificate struct {
	status string
	things []string
}

// pages are those of one list.
type pages struct {
	last bool
	file string
}

// Thing is a thing.
type Thing struct {
	Name, Type string
	Attributes map[string]string

	listed            bool
	clientID, billing string
	groups, has       map[string]bool // has are its certificates
}

// Note is something that has no translation, or needs a look.
type Note struct {
	What string // the kind, the same for all alike
	Name string // which one
}

func newInventory() *Inventory {
	return &Inventory{all: map[string]*Thing{}, certificates: map[string]*certificate{}, policies: map[string]json.RawMessage{},
		targets: map[string]map[string]bool{}, listed: map[string]bool{}, asked: map[string]string{}, pages: map[string]pages{}}
}

func (inv *Inventory) thing(name string) *Thing {
	t := inv.all[name]
	if t == nil {
		t = &Thing{Name: name, groups: map[string]bool{}, has: map[string]bool{}}
		inv.all[name] = t
	}
	return t
}

func (inv *Inventory) certificate(id string) *certificate {
	c := inv.certificates[id]
	if c == nil {
		c = &certificate{}
		inv.certificates[id] = c
	}
	return c
}

func (inv *Inventory) note(what, format string, args ...any) {
	inv.notes = append(inv.notes, Note{what, fmt.Sprintf(format, args...)})
}

// attach gives a thing a certificate.
func (inv *Inventory) attach(thing, principal string) {
	id := certificateID.FindString(principal)
	if id == "" || !strings.Contains(principal, "cert/") {
		inv.note("principals that are not certificates: these clients need a token or a password", "%s of %s", principal, thing)
		return
	}
	if t, c := inv.thing(thing), inv.certificate(id); !t.has[id] {
		t.has[id] = true
		c.things = append(c.things, thing)
	}
}

// target notes whom a policy is attached to.
func (inv *Inventory) target(policy, arn string) {
	key := certificateID.FindString(arn)
	if _, group, ok := strings.Cut(arn, ":thinggroup/"); ok {
		key = "/" + group
	}
	if key == "" {
		inv.note("policy targets other than certificates and groups", "%s of %s", policy, arn)
		return
	}
	if inv.targets[policy] == nil {
		inv.targets[policy] = map[string]bool{}
	}
	inv.targets[policy][key] = true
}

// unfinished are the lists that go on in a page which is not there.
func (inv *Inventory) unfinished() (errs []error) {
	for _, list := range slices.Sorted(maps.Keys(inv.pages)) {
		if p := inv.pages[list]; !p.last {
			errs = append(errs, fmt.Errorf("%s: the list of %s is incomplete and ends with a pagination token: save the remaining pages, or rerun without --max-items and --no-paginate", p.file, list))
		}
	}
	return errs
}

// Device is a thing, or a certificate without one.
type Device struct {
	Name         string
	Thing        bool
	Certificates []string // that may log in
	Closed       []string // that may not, by their status
	Attributes   map[string]string

	policies []string
}

func (inv *Inventory) devices() (out []Device) {
	for _, t := range inv.all {
		d := Device{Name: t.Name, Thing: true, Attributes: map[string]string{}}
		for k, v := range t.Attributes {
			d.Attributes[telemetry.FleetPrefix+k] = v
		}
		d.set(inv, telemetry.FleetType, t.Type)
		d.set(inv, telemetry.FleetGroup, strings.Join(slices.Sorted(maps.Keys(t.groups)), ","))
		for _, id := range slices.Sorted(maps.Keys(t.has)) {
			d.add(inv, id)
		}
		inv.look(t, &d)
		d.policies = inv.policiesOf(&d, t.groups)
		out = append(out, d)
	}
	for id, c := range inv.certificates {
		if len(c.things) == 0 {
			d := Device{Name: id, Attributes: map[string]string{}}
			d.add(inv, id)
			d.policies = inv.policiesOf(&d, nil)
			out = append(out, d)
			inv.note("certificates without a thing: the certificateId is used as the device id", "%s", id)
		} else if len(c.things) > 1 {
			inv.note("certificates shared by several things: each thing can log in as any of the others", "%s: %s", id, strings.Join(c.things, ", "))
		}
	}
	slices.SortFunc(out, func(a, b Device) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// set gives a device an attribute that is not among those of the thing.
func (d *Device) set(inv *Inventory, name, value string) {
	if value == "" {
		return
	}
	if old, taken := d.Attributes[name]; taken {
		inv.note("attributes overridden by another attribute", "%s=%s of %s", name, old, d.Name)
	}
	d.Attributes[name] = value
}

func (d *Device) add(inv *Inventory, id string) {
	switch status := inv.certificate(id).status; status {
	case "ACTIVE":
		d.Certificates = append(d.Certificates, id)
	case "":
		inv.note("certificates missing from list-certificates: assumed to be active", "%s of %s", id, d.Name)
		d.Certificates = append(d.Certificates, id)
	default:
		d.Closed = append(d.Closed, id)
		inv.note("certificates that are not active", "%s of %s is %s", id, d.Name, status)
	}
}

// look notes what is special about a thing.
func (inv *Inventory) look(t *Thing, d *Device) {
	if !t.listed {
		inv.note("things missing from list-things: imported without attributes", "%s", t.Name)
	}
	if _, asked := inv.asked[t.Name]; !asked && len(t.has) == 0 {
		inv.note("things whose certificates were not exported: run list-thing-principals", "%s", t.Name)
	} else if len(t.has) == 0 {
		inv.note("things without a certificate: register a credential for each", "%s", t.Name)
	}
	if t.clientID != "" && t.clientID != t.Name {
		inv.note("things whose client id differs from their name", "%s connects as %s", t.Name, t.clientID)
	}
	if t.billing != "" {
		inv.note("billing groups", "%s of %s", t.billing, t.Name)
	}
}

// policiesOf are those of the certificates and groups of a device.
func (inv *Inventory) policiesOf(d *Device, groups map[string]bool) (out []string) {
	for policy, targets := range inv.targets {
		has := slices.ContainsFunc(d.Certificates, func(id string) bool { return targets[id] })
		for g := range groups {
			has = has || targets["/"+g]
		}
		if has {
			out = append(out, policy)
		}
	}
	slices.Sort(out)
	return out
}
