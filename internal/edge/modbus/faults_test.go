package modbus

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

type fault int

const (
	noFault fault = iota
	dropFrame
	delayFrame
	delayPastTimeout
	splitFrame
	repeatFrame
	repeatFrameLater
	repeatRequest
	corruptFrame
	breakConnection
	faultKinds
)

// faultyLine is a port to meters behind a transparent converter, in simulated time. Responses outlive the connection.
// The thousands of a value identify its unit and register.
type faultyLine struct {
	tcp      bool
	changing bool // the values differ in each response
	random   *rand.Rand
	next     func() fault

	requests int
	input    []chunk
	deadline time.Time
	broken   bool
}

type chunk struct {
	due  time.Time
	data []byte
}

func (f *faultyLine) respond(request []byte) []byte {
	q := request
	if f.tcp {
		q = request[tcpHeaderBytes:]
	}
	value := 1000 * (10*int(q[0]) + int(q[3]))
	if f.changing {
		value += f.random.IntN(1000)
	}
	body := binary.BigEndian.AppendUint16([]byte{q[0], q[1], 2}, uint16(value))
	if f.tcp {
		return tcpFrame(binary.BigEndian.Uint16(request), body)
	}
	return rtuFrame(body)
}

// deliver appends data to the input, some milliseconds after the preceding data.
func (f *faultyLine) deliver(milliseconds int, data []byte) {
	from := time.Now()
	if n := len(f.input); n > 0 && f.input[n-1].due.After(from) {
		from = f.input[n-1].due
	}
	f.input = append(f.input, chunk{from.Add(time.Duration(milliseconds) * time.Millisecond), data})
}

func (f *faultyLine) Write(request []byte) (int, error) {
	f.requests++
	frame, latency := f.respond(request), 40+f.random.IntN(20)
	switch f.next() {
	case dropFrame:
		return len(request), nil
	case delayFrame:
		latency += f.random.IntN(900)
	case delayPastTimeout:
		latency += 1000 + f.random.IntN(6000)
	case splitFrame:
		n := 1 + f.random.IntN(len(frame)-1)
		f.deliver(latency, frame[:n])
		frame = frame[n:]
	case repeatFrame:
		frame = bytes.Repeat(frame, 2)
	case repeatFrameLater:
		f.deliver(latency, frame)
		latency = f.random.IntN(600)
	case repeatRequest:
		f.deliver(latency, f.respond(request))
	case corruptFrame:
		if !f.tcp { // TCP has its own checksum
			frame[f.random.IntN(len(frame))] ^= 1 << f.random.IntN(8)
		}
	case breakConnection:
		f.broken = true
	}
	f.deliver(latency, frame)
	return len(request), nil
}

func (f *faultyLine) Read(b []byte) (int, error) {
	if f.broken {
		return 0, io.EOF
	}
	if len(f.input) == 0 || f.input[0].due.After(f.deadline) {
		time.Sleep(time.Until(f.deadline))
		return 0, os.ErrDeadlineExceeded
	}
	head := &f.input[0]
	time.Sleep(time.Until(head.due))
	n := copy(b, head.data)
	if head.data = head.data[n:]; len(head.data) == 0 {
		f.input = f.input[1:]
	}
	return n, nil
}

func (f *faultyLine) SetDeadline(t time.Time) error {
	f.deadline = t
	return nil
}

func (f *faultyLine) Close() error {
	f.broken = false
	return nil
}

const lookalikeMeters = `{address: "%s", devices: [
  {device: m1, unit_id: 1, interval: 1s, sensors: [{name: r0, register: 40001}, {name: r2, register: 40003}, {name: r4, register: 40005}]},
  {device: m2, unit_id: 2, interval: 1s, sensors: [{name: r0, register: 40001}]},
  {device: m2, unit_id: 2, interval: 1s, sensors: [{name: r2, register: 40003}]}]}`

// pollThrough requires that each good reading is from its own register, and that each sensor has goodMin of them.
func pollThrough(t *testing.T, address string, f *faultyLine, duration time.Duration, goodMin int) {
	synctest.Test(t, func(t *testing.T) {
		c, in := newClient(t, lookalikeMeters, address)
		f.tcp = !c.line.isRTU()
		c.line.dial = func() (port, error) { return f, nil }
		fieldbustest.Run(t, c)
		time.Sleep(duration)
		for name, want := range map[string]int{"m1/r0": 10, "m1/r2": 12, "m1/r4": 14, "m2/r0": 20, "m2/r2": 22} {
			good := 0
			for _, text := range in.Series(name) {
				if value, _ := strconv.Atoi(text); value/1000 == want {
					good++
				} else if text != "0 bad" {
					t.Errorf("%s has the good value %s, want %d000 to %[3]d999", name, text, want)
				}
			}
			if good < goodMin {
				t.Errorf("%s has %d good values, want at least %d", name, good, goodMin)
			}
		}
	})
}

var lineAddresses = map[string]string{"tcp": "tcp://127.0.0.1", "rtuovertcp": "rtuovertcp://127.0.0.1:1", "serial": "/dev/simulated"}

func TestOneFaultShiftsNoValue(t *testing.T) {
	for scheme, address := range lineAddresses {
		for kind := range faultKinds {
			for at := 1; at <= 10; at++ {
				t.Run(fmt.Sprintf("%s/fault %d in request %d", scheme, kind, at), func(t *testing.T) {
					f := &faultyLine{changing: true, random: rand.New(rand.NewPCG(uint64(at), 0))}
					f.next = func() fault {
						if f.requests == at {
							return kind
						}
						return noFault
					}
					pollThrough(t, address, f, 30*time.Second, 10)
				})
			}
		}
	}
}

var seedCount = flag.Uint64("seeds", 10, "number of seeds of the faulty line")

func TestSeededFaultsStoreNoWrongValue(t *testing.T) {
	seeds := []uint64{36, 226, 288, 376} // these have faults that hide each other
	for seed := range *seedCount {
		seeds = append(seeds, seed)
	}
	for scheme, address := range lineAddresses {
		for _, seed := range seeds {
			t.Run(fmt.Sprint(scheme, "/", seed), func(t *testing.T) {
				f := &faultyLine{changing: seed%2 == 0, random: rand.New(rand.NewPCG(seed, 0))}
				f.next = func() fault {
					if f.random.IntN(10) == 0 {
						return fault(f.random.IntN(int(faultKinds)))
					}
					return noFault
				}
				pollThrough(t, address, f, 3*time.Minute, 10)
			})
		}
	}
}

func TestSoundLineNeedsNoExtraRequest(t *testing.T) {
	f := &faultyLine{changing: true, random: rand.New(rand.NewPCG(1, 0)), next: func() fault { return noFault }}
	pollThrough(t, lineAddresses["serial"], f, 9900*time.Millisecond, 10)
	if f.requests != 53 { // the first poll has no earlier values to compare with
		t.Errorf("10 polls of 5 registers took %d requests", f.requests)
	}
}

func FuzzResponse(f *testing.F) {
	f.Add(rtuFrame([]byte{1, 1, 2, 0xff, 1}))
	f.Add(tcpFrame(1, []byte{1, 0x81, 2}))
	f.Fuzz(func(t *testing.T, frame []byte) {
		q := query{unit: 1, table: coils, count: 9}
		rtu, _ := readRTUFrame(bytes.NewReader(frame))
		_, tcp, _ := readTCPFrame(bytes.NewReader(frame))
		for _, body := range [][]byte{rtu, tcp} {
			if q.check(body) == nil && len(q.data(body)) != 2*q.count {
				t.Errorf("%x gives %x", frame, q.data(body))
			}
		}
	})
}
