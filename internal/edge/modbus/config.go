package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// Config is an entry of the section "modbus": one server or serial line. Zero values select the defaults.
type Config struct {
	// Address is [tcp://]HOST[:502], rtuovertcp://HOST:PORT or the path of a serial port.
	Address string `yaml:"address"`
	// BaudRate, Parity (none, even or odd) and StopBits describe a serial line. The default is 9600 8N1.
	BaudRate int    `yaml:"baud_rate"`
	Parity   string `yaml:"parity"`
	StopBits int    `yaml:"stop_bits"`
	// Timeout limits the wait for a response. The default is 1s.
	Timeout edge.Duration `yaml:"timeout"`
	// ConnectDelay and RequestDelay are pauses after connecting and between requests, for slow devices.
	ConnectDelay edge.Duration `yaml:"connect_delay"`
	RequestDelay edge.Duration `yaml:"request_delay"`
	Devices      []Device      `yaml:"devices"`
}

// Device is a Modbus unit.
type Device struct {
	// Device is its ID in Sluice.
	Device string `yaml:"device"`
	// UnitID is its address on the line. The default is 1.
	UnitID Literal `yaml:"unit_id"`
	// Interval is the time between polls. The default is 10s.
	Interval edge.Duration `yaml:"interval"`
	// ByteOrder is the default of its sensors.
	ByteOrder string `yaml:"byte_order"`
	// MaxGap is the number of unused addresses that a request may span between two sensors.
	MaxGap int `yaml:"max_gap"`
	// MaxRegisters limits merged requests. The default is the protocol's limit.
	MaxRegisters int `yaml:"max_registers"`
	// WriteMultiple uses function 16 instead of 6 for a single register.
	WriteMultiple bool     `yaml:"write_multiple"`
	Sensors       []Sensor `yaml:"sensors"`
}

// Sensor is a value of a device. Its location is either Register, or Table and Address.
type Sensor struct {
	Name string `yaml:"name"`
	// Register is a Modicon number such as 40001, which includes the table and counts from 1.
	Register Literal `yaml:"register"`
	// Table is coil, discrete, input or holding.
	Table string `yaml:"table"`
	// Address counts from 0, as on the wire.
	Address Literal `yaml:"address"`
	// Type is bool, string, float32, float64, or an integer type from int16 to uint64. The default is uint16.
	Type string `yaml:"type"`
	// Bit selects one bit of an integer; 0 is the least significant.
	Bit Literal `yaml:"bit"`
	// Bits selects a range such as 4-7, which is read as an unsigned number.
	Bits string `yaml:"bits"`
	// Length is the number of registers of a string.
	Length int `yaml:"length"`
	// Encoding is that of a string, such as windows-1252. The default is UTF-8.
	Encoding string `yaml:"encoding"`
	// ByteOrder lists the bytes as they are sent; A is the most significant. The default is ABCD.
	ByteOrder string `yaml:"byte_order"`
	// Scale and Offset convert a number to raw * Scale + Offset.
	Scale  Literal `yaml:"scale"`
	Offset Literal `yaml:"offset"`
	// ScaleFactor is the Register or Address of a power of ten that also multiplies the raw value.
	ScaleFactor Literal `yaml:"scale_factor"`
	// Invalid is the raw value with which the device reports that it has no measurement.
	Invalid Literal `yaml:"invalid"`
	Unit    string  `yaml:"unit"`
	// Write permits commands to write the sensor.
	Write *fieldbus.Limits `yaml:"write"`
}

const (
	defaultBaudRate = 9600
	defaultTimeout  = time.Second
	defaultInterval = 10 * time.Second

	schemeTCP        = "tcp"
	schemeSerial     = "rtu"
	schemeRTUOverTCP = "rtuovertcp"
)

var (
	baudRates = []int{300, 600, 1200, 2400, 4800, 9600, 19200, 38400, 57600, 115200, 230400, 460800}
	parities  = map[string]string{
		"": "N", "none": "N", "even": "E", "odd": "O",
		"n": "N", "e": "E", "o": "O",
	}
)

// Validate returns all invalid settings.
func (c Config) Validate() edge.FieldErrors {
	_, errs := c.compile()
	return errs
}

func (c Config) compile() (units []*unit, errs edge.FieldErrors) {
	scheme, _, err := parseAddress(c.Address)
	if err != nil {
		errs.Addf("address", "%v", err)
	} else if scheme != schemeSerial && (c.BaudRate != 0 || c.Parity != "" || c.StopBits != 0) {
		errs.Addf("address", "is not a serial port: set baud_rate, parity and stop_bits in the converter instead")
	}
	if c.BaudRate != 0 && !slices.Contains(baudRates, c.BaudRate) {
		errs.Addf("baud_rate", "is %d, but must be one of %v", c.BaudRate, baudRates)
	}
	if _, ok := parities[strings.ToLower(c.Parity)]; !ok {
		errs.Addf("parity", "is %q, but must be none, even or odd", c.Parity)
	}
	if c.StopBits < 0 || c.StopBits > 2 {
		errs.Addf("stop_bits", "is %d, but must be 1 or 2", c.StopBits)
	}
	fieldbus.CheckDuration(&errs, "timeout", c.Timeout, 10*time.Millisecond, 30*time.Second)
	fieldbus.CheckDuration(&errs, "connect_delay", c.ConnectDelay, 0, time.Minute)
	fieldbus.CheckDuration(&errs, "request_delay", c.RequestDelay, 0, time.Minute)
	if len(c.Devices) == 0 {
		errs.Addf("devices", "must list at least one device")
	}
	var seen fieldbus.Sensors
	for i, d := range c.Devices {
		units = append(units, d.compile(&errs, fmt.Sprintf("devices[%d]", i), scheme, &seen))
	}
	return units, errs
}

func (d Device) compile(errs *edge.FieldErrors, path, scheme string, seen *fieldbus.Sensors) *unit {
	id, ok := cmp.Or(d.UnitID, "1").unsigned(8)
	if !ok {
		errs.Addf(path+".unit_id", "is %q, but must be from 0 to 255", d.UnitID)
	} else if id == 0 && scheme != schemeTCP {
		errs.Addf(path+".unit_id", "0 is the RTU broadcast address, which no device answers")
	}
	fieldbus.CheckDuration(errs, path+".interval", d.Interval, 10*time.Millisecond, 24*time.Hour)
	if d.MaxGap < 0 || d.MaxGap > registersMax {
		errs.Addf(path+".max_gap", "is %d, but must be from 0 to %d", d.MaxGap, registersMax)
	}
	if d.MaxRegisters < 0 || d.MaxRegisters > registersMax {
		errs.Addf(path+".max_registers", "is %d, but must be from 1 to %d", d.MaxRegisters, registersMax)
	}
	if _, ok := wordOrders[strings.ToUpper(d.ByteOrder)]; !ok {
		errs.Addf(path+".byte_order", "is %q, but must be ABCD, CDAB, BADC or DCBA", d.ByteOrder)
		d.ByteOrder = ""
	}
	u := &unit{
		device: d.Device, id: uint8(id), subject: fmt.Sprintf("device %s (unit %d)", d.Device, id), writeMultiple: d.WriteMultiple,
		interval: cmp.Or(d.Interval.Duration, defaultInterval), gapMax: d.MaxGap, registersMax: cmp.Or(d.MaxRegisters, registersMax),
	}
	var names []string
	for i, s := range d.Sensors {
		s.ByteOrder = cmp.Or(s.ByteOrder, d.ByteOrder)
		path := fmt.Sprintf("%s.sensors[%d]", path, i)
		p := s.compile(errs, path)
		if s.ScaleFactor != "" {
			u.addFactor(errs, path, p, s, d.ByteOrder)
		}
		p.subject = "sensor " + d.Device + "/" + s.Name
		u.points, names = append(u.points, p), append(names, s.Name)
	}
	seen.CheckDevice(errs, path, d.Device, names)
	u.plan()
	return u
}

// parseAddress returns the scheme, and HOST:PORT or a path.
func parseAddress(address string) (scheme, target string, err error) {
	if path := strings.TrimPrefix(strings.TrimSpace(address), schemeSerial+"://"); strings.HasPrefix(path, "/") {
		return schemeSerial, path, nil
	}
	u, ok := fieldbus.ParseURL(address, schemeTCP, "502")
	if !ok || u.Scheme != schemeTCP && u.Scheme != schemeRTUOverTCP || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return "", "", errors.New("must be tcp://HOST[:PORT], rtuovertcp://HOST:PORT or a serial port such as /dev/ttyUSB0")
	}
	return u.Scheme, u.Host, nil
}
