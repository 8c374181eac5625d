package provision

import (
	"fmt"
	"maps"
	"strings"
	"unicode"

	"github.com/sluice-iot/sluice/telemetry"
)

// Device is what a template makes of the parameters of one.
type Device struct {
	ID            string            `json:"device_id"`
	Attributes    map[string]string `json:"attributes,omitempty"` // that operators alone set
	Configuration map[string]string `json:"configuration,omitempty"`
	Policies      []string          `json:"policies,omitempty"`

	template *Template
}

const (
	parametersMax     = 100
	parameterBytesMax = 4 << 10
)

// Device makes a device. The error says which parameter is missing or wrong, for whoever has given it.
func (t *Template) Device(parameters map[string]string) (d Device, err error) {
	if len(parameters) > parametersMax {
		return d, fmt.Errorf("%d parameters, at most %d are allowed", len(parameters), parametersMax)
	}
	s := scope{}
	for name, value := range t.parameters {
		if value != nil {
			s[name] = *value
		}
	}
	for name, value := range parameters {
		if len(value) > parameterBytesMax || strings.ContainsFunc(value, unicode.IsControl) {
			return d, fmt.Errorf("the parameter %.64q is longer than %d bytes or has control characters", name, parameterBytesMax)
		}
		s[name] = strings.ReplaceAll(value, ",", told)
	}
	d = Device{Attributes: map[string]string{}, Configuration: map[string]string{}, template: t}
	if d.ID, err = t.thing.asText(s); err != nil {
		return d, fmt.Errorf("ThingName: %w", err)
	}
	if !telemetry.ValidDeviceID(d.ID) {
		return d, fmt.Errorf("ThingName %q is not a valid device id: use 1 to 128 letters, digits and . _ : @ = ~ -", clean(d.ID))
	}
	for name, e := range t.attributes {
		if d.Attributes[name], err = e.asText(s); err != nil {
			return d, fmt.Errorf("attribute %s: %w", name, err)
		}
	}
	if t.kind != nil {
		if d.Attributes[telemetry.FleetType], err = t.kind.asText(s); err != nil {
			return d, fmt.Errorf("ThingTypeName: %w", err)
		}
	}
	if t.groups != nil {
		groups, err := t.groups.asList(s)
		if err != nil {
			return d, fmt.Errorf("ThingGroups: %w", err)
		}
		d.Attributes[telemetry.FleetGroup] = strings.Join(groups, ",")
	}
	for _, e := range t.policies {
		name, err := e.asText(s)
		if err != nil {
			return d, fmt.Errorf("PolicyName: %w", err)
		}
		d.Policies = append(d.Policies, name)
	}
	if d.Policies != nil {
		d.Attributes[telemetry.FleetPolicy] = strings.Join(d.Policies, ",")
	}
	maps.DeleteFunc(d.Attributes, func(_, value string) bool { return value == "" })
	list := make([]telemetry.Attribute, 0, len(d.Attributes))
	for name, value := range d.Attributes {
		if strings.Contains(value, told) {
			return d, fmt.Errorf("the value of %s, %q, has a comma: policies would treat it as a list, which a device is not allowed to extend", name, clean(value))
		}
		list = append(list, telemetry.Attribute{Key: name, Value: value})
	}
	if err := telemetry.CheckAttributes(list); err != nil {
		return d, err
	}
	for name, e := range t.configuration {
		value, err := e.asText(s)
		if err != nil {
			return d, fmt.Errorf("DeviceConfiguration.%s: %w", name, err)
		}
		d.Configuration[name] = clean(value)
	}
	return d, nil
}

// clean is a value as people and devices see it.
func clean(value string) string { return strings.ReplaceAll(value, told, ",") }
