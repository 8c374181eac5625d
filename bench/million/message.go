package million

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// sensors of every device, with the decimals of their values.
var sensors = [...]struct {
	name     string
	decimals int
}{{"temperature", 2}, {"humidity", 1}, {"pressure", 1}, {"battery", 1}}

// message is one report of a device.
type message struct {
	time   int64               // microseconds since 1970
	values [len(sensors)]int64 // in units of the last decimal; positive
	signal int64               // -dBm
}

// Salts take the place of the round in hashes of what does not change.
const (
	saltLevel = -1 - iota
	saltOffset
	saltMoment
	saltName
	saltSample
)

// hash mixes with the finaliser of SplitMix64.
func hash(seed uint64, device int, round int64) uint64 {
	mix := func(x uint64) uint64 {
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		return x ^ x>>31
	}
	const golden = 0x9e3779b97f4a7c15
	return mix(mix(seed+golden*uint64(device+1)) + golden*uint64(round))
}

// waveRounds is the period of the slow swing of a device's values: a day at a message every 10 s.
const waveRounds = 8640

// measure gives each device levels of its own, a slow wave around them, bell-shaped noise of a few last digits, and a
// battery that drains.
func measure(seed uint64, device int, round int64) message {
	own, now := hash(seed, device, saltLevel), hash(seed, device, round)
	level := func(shift, span uint64) int64 { return int64(own >> shift & 0xffff % span) }
	noise := func(shift uint64) int64 { // -30 to 30, standard deviation 9
		x := now >> shift
		return int64(x&15+x>>4&15+x>>8&15+x>>12&15) - 30
	}
	wave := (round + level(48, waveRounds)) % waveRounds
	wave = min(wave, waveRounds-wave) // a triangle
	return message{
		values: [...]int64{
			1200 + level(0, 1400) + wave/10 + noise(0)/2,
			400 + level(12, 300) - wave/40 + noise(16)/3,
			9850 + level(24, 400) + wave/100 + noise(32)/6,
			1000 - (level(36, 600)+round/500)%900,
		},
		signal: 50 + level(6, 40) + noise(48)/8,
	}
}

// value is the float64 that is nearest to the digits which are sent.
func (m *message) value(sensor int) float64 {
	return float64(m.values[sensor]) / float64(powers[sensors[sensor].decimals])
}

var powers = [...]int64{1, 10, 100}

// appendID writes an id like a serial number: neighbours at a gateway are not neighbours in the order of ids. Each step
// is a bijection of 32 bits, so no two are equal.
func appendID(b []byte, seed uint64, device int) []byte {
	x := (uint32(device) + uint32(hash(seed, 0, saltName))) * 0x9e3779b1
	x = (x ^ x>>15) * 0x85ebca6b
	var raw [4]byte
	binary.BigEndian.PutUint32(raw[:], x^x>>13)
	return hex.AppendEncode(append(b, "sensor-"...), raw[:])
}

func deviceID(seed uint64, device int) string { return string(appendID(nil, seed, device)) }

// encoder writes publishes. It is used again for its memory, by one goroutine at a time.
type encoder struct {
	packets []byte
	payload []byte
	second  int64  // since 1970, that clock has
	clock   []byte // date and time up to the decimal point
}

// publish appends publish n of a connection to the packets: MQTT 3.1.1, QoS 1.
func (e *encoder) publish(c *schedule, start, n int64, dup bool) {
	e.body(c, start, n)
	header := len(e.packets)
	e.packets = mqtt.V311.AppendPublish(e.packets, packetID(n), c.topic, e.payload, dup)
	if c.profile != nil && c.profile.retain {
		e.packets[header] |= mqtt.FlagRetain
	}
}

func packetID(n int64) uint16 { return uint16(n%0xffff) + 1 }

// body makes the payload of publish n.
func (e *encoder) body(c *schedule, start, n int64) {
	round, from, to := c.content(n)
	format := cmp.Or(c.profile, &defaultProfile)
	b := e.payload[:0]
	if c.array {
		b = append(b, '[')
	}
	for device := from; device < to; device++ {
		if device > from {
			b = append(b, ',')
		}
		m := c.message(start, device, round)
		b = c.appendID(append(b, `{"device_id":"`...), device)
		b = e.appendTime(append(b, `","timestamp":"`...), m.time)
		b = append(b, `","sensors":{`...)
		for i, name := range format.sensors {
			kind := i % len(sensors)
			if kind == 0 && i > 0 {
				m = measureSensor(c.seed, device, round, i)
			}
			decimals := sensors[kind].decimals
			b = append(append(append(b, '"'), name...), `":`...)
			b = append(strconv.AppendInt(b, m.values[kind]/powers[decimals], 10), '.')
			b = append(appendDigits(b, m.values[kind], decimals), ',')
		}
		b = append(b[:len(b)-1], `},"metadata":{`...)
		b = append(b, format.attribute...)
		b = append(b, `,"signal_strength":-`...)
		b = append(strconv.AppendInt(b, m.signal, 10), `}}`...)
	}
	if c.array {
		b = append(b, ']')
	}
	e.payload = b
}

func (e *encoder) appendTime(b []byte, micros int64) []byte {
	if second := micros / 1e6; second != e.second {
		e.second, e.clock = second, time.Unix(second, 0).UTC().AppendFormat(e.clock[:0], "2006-01-02T15:04:05.")
	}
	return append(appendDigits(append(b, e.clock...), micros, 6), 'Z')
}

// appendDigits writes the last n digits of v, six at most.
func appendDigits(b []byte, v int64, n int) []byte {
	b = append(b, "000000"[:n]...)
	for i := range n {
		b[len(b)-1-i] = '0' + byte(v%10)
		v /= 10
	}
	return b
}
