package restraint

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// The kinds of settings, and their bounds.
const (
	LimitKind = "rate-limit"
	BlockKind = "block"

	LimitsMax = 256
	BlocksMax = 256
	BytesMax  = 4 << 10

	// groupLimitsMax bounds the accounts that each publish is charged to.
	groupLimitsMax = 16
	// rateMin keeps the time for the largest publish far from an overflow.
	rateMin = 0.001
)

// Limit bounds what one sender, or each member of a group, may publish per second. It has one selector, and any rates.
type Limit struct {
	Client string `json:"client,omitempty"`
	Login  string `json:"login,omitempty"`  // all connections of an identity together
	Device string `json:"device,omitempty"` // or gateway
	Group  string `json:"group,omitempty"`

	Messages float64 `json:"messages_per_second,omitempty"`
	Readings float64 `json:"readings_per_second,omitempty"`
	Bytes    float64 `json:"bytes_per_second,omitempty"`
}

// Validate returns every problem.
func (l Limit) Validate() error {
	var errs []error
	if given(l.Client, l.Login, l.Device, l.Group) != 1 {
		errs = append(errs, errors.New("specify exactly one of client, login, device and group"))
	}
	if l.Device != "" && !telemetry.ValidDeviceID(l.Device) {
		errs = append(errs, fmt.Errorf("invalid device ID %.80q: patterns are not supported, use a group", l.Device))
	}
	if given(l.Messages, l.Readings, l.Bytes) == 0 {
		errs = append(errs, errors.New("specify messages_per_second, readings_per_second or bytes_per_second"))
	}
	for _, rate := range []float64{l.Messages, l.Readings, l.Bytes} {
		if valid := rate == 0 || rate >= rateMin; !valid {
			errs = append(errs, fmt.Errorf("invalid rate %v: use %v or more", rate, rateMin))
		}
	}
	return errors.Join(errs...)
}

// Block refuses a client ID or an address until a time.
type Block struct {
	Client  string `json:"client,omitempty"`
	Address string `json:"address,omitempty"` // or a network in CIDR notation
	Until   string `json:"until"`             // RFC 3339
	Reason  string `json:"reason,omitempty"`
}

// Validate returns every problem.
func (b Block) Validate() error {
	var errs []error
	if given(b.Client, b.Address) != 1 {
		errs = append(errs, errors.New("specify exactly one of client and address"))
	}
	if b.Address != "" && !b.Network().IsValid() {
		errs = append(errs, fmt.Errorf("invalid address %.80q: use an IP address without a port, or a network such as 10.1.0.0/16", b.Address))
	}
	if b.End().IsZero() {
		errs = append(errs, fmt.Errorf("until is %.80q: use a time such as 2027-01-31T12:00:00Z", b.Until))
	}
	return errors.Join(errs...)
}

// Network returns the blocked addresses, or an invalid prefix.
func (b Block) Network() netip.Prefix {
	if a, err := netip.ParseAddr(b.Address); err == nil {
		return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen())
	}
	network, _ := netip.ParsePrefix(b.Address) // the zero value is invalid
	return network.Masked()
}

// End returns Until, or the zero time if that is invalid.
func (b Block) End() time.Time {
	end, _ := time.Parse(time.RFC3339, b.Until)
	return end
}

func given[T comparable](values ...T) (n int) {
	var zero T
	for _, v := range values {
		if v != zero {
			n++
		}
	}
	return n
}

// Spec is a Limit or a Block.
type Spec interface{ Validate() error }

// Decode returns the valid documents, and the problems of the others.
func Decode[T Spec](texts map[string]string) (map[string]T, error) {
	specs := map[string]T{}
	var errs []error
	for name, text := range texts {
		var spec T
		err := json.Unmarshal([]byte(text), &spec)
		if err == nil {
			err = spec.Validate()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
			continue
		}
		specs[name] = spec
	}
	return specs, errors.Join(errs...)
}

// CheckLimit is the Check of a settings.Kind.
func CheckLimit(texts map[string]string, name string) error {
	if _, err := Decode[Limit](map[string]string{name: texts[name]}); err != nil {
		return err
	}
	limits, _ := Decode[Limit](texts) // the others are not being changed
	groups := 0
	for _, l := range limits {
		groups += given(l.Group)
	}
	if groups > groupLimitsMax {
		return fmt.Errorf("at most %d rate limits can select a group: remove some, or merge the groups", groupLimitsMax)
	}
	return nil
}

// CheckBlock is the Check of a settings.Kind.
func CheckBlock(texts map[string]string, name string) error {
	_, err := Decode[Block](map[string]string{name: texts[name]})
	return err
}
