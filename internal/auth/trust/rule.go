package trust

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
	"github.com/sluice-iot/sluice/telemetry"
)

// rule makes a device id of a certificate: texts, and variables in braces.
type rule struct {
	text  string
	parts []part
}

// part is a text, or the value of a variable.
type part struct {
	text  string
	name  string // "" for a text
	index int    // which of several values, from 0
}

// attributes of a subject by their usual names, in lower case.
var attributes = map[string]string{
	"cn": "2.5.4.3", "sn": "2.5.4.4", "serialnumber": "2.5.4.5", "c": "2.5.4.6", "l": "2.5.4.7", "st": "2.5.4.8", "street": "2.5.4.9",
	"o": "2.5.4.10", "ou": "2.5.4.11", "title": "2.5.4.12", "postalcode": "2.5.4.17", "name": "2.5.4.41", "gn": "2.5.4.42", "dnqualifier": "2.5.4.46",
	"uid": "0.9.2342.19200300.100.1.1", "dc": "0.9.2342.19200300.100.1.25", "emailaddress": "1.2.840.113549.1.9.1",
}

// variables are what a certificate has, by name.
var variables = withAttributes(map[string]func(*x509.Certificate) []string{
	"serial": func(c *x509.Certificate) []string { return []string{hex.EncodeToString(c.SerialNumber.Bytes())} },
	"fingerprint": func(c *x509.Certificate) []string {
		d := sha256.Sum256(c.Raw)
		return []string{hex.EncodeToString(d[:])}
	},
	"dns":   func(c *x509.Certificate) []string { return c.DNSNames },
	"email": func(c *x509.Certificate) []string { return c.EmailAddresses },
	"uri": func(c *x509.Certificate) (out []string) {
		for _, u := range c.URIs {
			out = append(out, u.String())
		}
		return out
	},
	"uri_name": func(c *x509.Certificate) (out []string) { // a device id has no slash
		for _, u := range c.URIs {
			s := u.String()
			out = append(out, s[strings.LastIndexByte(s, '/')+1:])
		}
		return out
	},
})

func withAttributes(all map[string]func(*x509.Certificate) []string) map[string]func(*x509.Certificate) []string {
	for name, oid := range attributes {
		all[name] = func(c *x509.Certificate) (out []string) {
			for _, a := range c.Subject.Names {
				if s, ok := a.Value.(string); ok && a.Type.String() == oid {
					out = append(out, s)
				}
			}
			return out
		}
	}
	return all
}

// validPart reports whether a text may stand behind the first letter of a device id.
func validPart(text string) bool { return telemetry.ValidDeviceID("x" + text) }

func parseRule(text string) (r rule, err error) {
	r.text = text
	variable := false // the part before is one
	for rest := text; rest != ""; {
		open := strings.IndexAny(rest, "{}")
		if open < 0 {
			open = len(rest)
		}
		if open > 0 {
			if !validPart(rest[:open]) {
				return r, fmt.Errorf("%q cannot be part of a device id: use letters, digits and . _ : @ = ~ -", rest[:open])
			}
			r.parts, variable, rest = append(r.parts, part{text: rest[:open]}), false, rest[open:]
			continue
		}
		end := strings.IndexByte(rest, '}')
		if rest[0] == '}' || end < 0 {
			return r, errors.New("unmatched brace: write a variable as {CN}")
		}
		p, err := parseVariable(rest[1:end])
		if err != nil {
			return r, err
		}
		if variable {
			return r, fmt.Errorf("add a separator before {%s}: otherwise two devices could get the same id", rest[1:end])
		}
		r.parts, variable, rest = append(r.parts, p), true, rest[end+1:]
	}
	if len(r.parts) == 0 || len(r.parts) == 1 && !variable {
		return r, errors.New("the rule has no variable, so all devices would get the same id: use a rule such as lamp-{serialNumber}")
	}
	if first := r.parts[0].text; first != "" && !telemetry.ValidDeviceID(first) {
		return r, fmt.Errorf("a device id cannot begin with %q", first[:1])
	}
	return r, nil
}

func parseVariable(text string) (p part, err error) {
	name, rest, indexed := strings.Cut(text, "[")
	if indexed {
		p.index, err = strconv.Atoi(strings.TrimSuffix(rest, "]"))
		if err != nil || !strings.HasSuffix(rest, "]") || p.index < 1 {
			return p, fmt.Errorf("{%s}: write {OU[2]} for the second of several values", text)
		}
		p.index--
	}
	p.name = strings.ToLower(name)
	if variables[p.name] == nil {
		return p, fmt.Errorf("unknown certificate field {%s}, the closest match is {%s}", text, nearest.Name(p.name, maps.Keys(variables)))
	}
	return p, nil
}

// device is the id that the rule gives a certificate.
func (r *rule) device(c *x509.Certificate) (string, error) {
	var id strings.Builder
	for _, p := range r.parts {
		if p.name == "" {
			id.WriteString(p.text)
			continue
		}
		values := variables[p.name](c)
		if p.index >= len(values) || values[p.index] == "" {
			return "", fmt.Errorf("the certificate has no %s, which the rule %s needs", p, r.text)
		}
		id.WriteString(values[p.index])
	}
	if !telemetry.ValidDeviceID(id.String()) {
		return "", fmt.Errorf("rule %s produces the invalid device id %.150q: an id has letters, digits and . _ : @ = ~ -, at most %d characters", r.text, id.String(), telemetry.DeviceIDBytesMax)
	}
	return id.String(), nil
}

func (p part) String() string {
	if p.index > 0 {
		return fmt.Sprintf("{%s[%d]}", p.name, p.index+1)
	}
	return "{" + p.name + "}"
}
