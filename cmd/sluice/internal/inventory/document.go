package inventory

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// document has the members of all lists that the tool prints. Names differ in case between its versions, which
// encoding/json does not mind.
type document struct {
	Things       []json.RawMessage // objects, or names alone
	Certificates []certificateItem
	ThingGroups  []struct{ GroupName string }
	ThingTypes   []struct{ ThingTypeName string }
	Policies     []struct{ PolicyName string }
	Targets      []string

	Principals            []string
	ThingPrincipalObjects []struct{ Principal string }

	ThingName, ThingGroupName, PolicyName, Target, Principal string // what a list is about, if somebody has added it
	PolicyDocument                                           json.RawMessage
	CertificateDescription                                   *certificateItem

	NextToken, NextMarker string
}

type certificateItem struct{ CertificateID, Status string }

type thingItem struct {
	ThingName, ThingTypeName, DefaultClientID, BillingGroupName string

	Attributes map[string]string
}

var certificateID = regexp.MustCompile(`[0-9a-f]{64}`)

func (inv *Inventory) document(a about, raw json.RawMessage) error {
	if raw[0] == '[' { // pages that somebody has gathered, or the inside of a list
		var items []json.RawMessage
		if err := json.Unmarshal(raw, &items); err != nil {
			return err
		}
		for _, item := range items {
			if item[0] != '{' && item[0] != '[' {
				return fmt.Errorf("%.40s is not an AWS CLI listing: save the full output, without --query", item)
			}
			if err := inv.document(a, item); err != nil {
				return err
			}
		}
		return nil
	}
	var d document
	if err := json.Unmarshal(raw, &d); err != nil {
		return fmt.Errorf("not AWS CLI output: %w", err)
	}
	kind, err := inv.take(a, &d, raw)
	if err != nil {
		return err
	}
	p := inv.pages[kind]
	p.last = p.last || d.NextToken+d.NextMarker == ""
	p.file = a.path
	inv.pages[kind] = p
	return nil
}

var errNoSubject = errors.New("cannot tell which resource this list belongs to: name the file after the resource, as sluice aws script does")

// take puts a document into the inventory, and names the list that it is a page of.
func (inv *Inventory) take(a about, d *document, raw json.RawMessage) (list string, err error) {
	switch {
	case d.PolicyDocument != nil:
		name := cmp.Or(d.PolicyName, a.subject())
		inv.policies[name] = raw
		return "policy " + name, nil
	case d.Principals != nil || d.ThingPrincipalObjects != nil:
		thing := cmp.Or(d.ThingName, a.subject())
		for _, p := range d.ThingPrincipalObjects {
			d.Principals = append(d.Principals, p.Principal)
		}
		for _, p := range d.Principals {
			inv.attach(thing, p)
		}
		inv.asked[thing] = a.path
		return "principals of " + thing, nil
	case d.Targets != nil:
		policy := cmp.Or(d.PolicyName, a.subject())
		for _, target := range d.Targets {
			inv.target(policy, target)
		}
		return "targets of policy " + policy, nil
	case d.Things != nil:
		return inv.things(a, d)
	case d.Certificates != nil || d.CertificateDescription != nil:
		if d.CertificateDescription != nil {
			d.Certificates = append(d.Certificates, *d.CertificateDescription)
		}
		for _, c := range d.Certificates {
			inv.certificate(c.CertificateID).status = c.Status
		}
		return "certificates", nil
	case d.Policies != nil:
		on := cmp.Or(d.Target, a.subject())
		if !a.from("attached-policies") && !certificateID.MatchString(on) {
			for _, p := range d.Policies {
				inv.listed[p.PolicyName] = true
			}
			return "policies", nil
		}
		if id := certificateID.FindString(on); id == "" {
			on = "arn:aws:iot:::thinggroup/" + on[strings.LastIndexByte(on, '/')+1:]
		} else {
			on = "arn:aws:iot:::cert/" + id
		}
		for _, p := range d.Policies {
			inv.target(p.PolicyName, on)
		}
		return "policies of " + on, nil
	case d.ThingGroups != nil:
		if a.from("groups-for-thing") {
			thing := inv.thing(cmp.Or(d.ThingName, a.subject()))
			for _, g := range d.ThingGroups {
				thing.groups[g.GroupName] = true
			}
			return "groups of " + thing.Name, nil
		}
		return "groups", nil
	case d.ThingTypes != nil:
		return "types", nil
	case d.ThingName != "":
		return "thing", inv.describe(raw)
	}
	return "", fmt.Errorf("not a list of things, certificates, policies or groups: found %s", members(raw))
}

func members(raw json.RawMessage) string {
	var all map[string]json.RawMessage
	_ = json.Unmarshal(raw, &all) // it was an object before
	names := slices.Sorted(maps.Keys(all))
	return strings.Join(names[:min(len(names), 5)], ", ")
}

func (inv *Inventory) describe(raw json.RawMessage) error {
	var t thingItem
	if err := json.Unmarshal(raw, &t); err != nil {
		return fmt.Errorf("invalid thing: %w", err)
	}
	if t.ThingName == "" {
		return errors.New("a thing has no name")
	}
	x := inv.thing(t.ThingName)
	x.listed, x.Type, x.Attributes, x.clientID, x.billing = true, t.ThingTypeName, t.Attributes, t.DefaultClientID, t.BillingGroupName
	return nil
}

// things are objects in the list of all, and names in those of a group and of a certificate.
func (inv *Inventory) things(a about, d *document) (list string, err error) {
	if len(d.Things) == 0 || d.Things[0][0] == '{' {
		for _, raw := range d.Things {
			if err := inv.describe(raw); err != nil {
				return "", err
			}
		}
		if len(d.Things) == 0 && a.from("thing-group") {
			return "things in " + a.subject(), nil
		}
		return "things", nil
	}
	on := cmp.Or(d.ThingGroupName, d.Principal, a.subject())
	if on == "" || on == "things" {
		return "", errNoSubject
	}
	for _, raw := range d.Things {
		var name string
		if err := json.Unmarshal(raw, &name); err != nil {
			return "", fmt.Errorf("invalid thing: %w", err)
		}
		if id := certificateID.FindString(on); id != "" {
			inv.attach(name, "arn:aws:iot:::cert/"+id)
		} else {
			inv.thing(name).groups[on] = true
		}
	}
	return "things of " + on, nil
}
