package e2e

import (
	"bytes"
	endian "encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

// machineLoss outlasts the agent's timeouts. TCP retransmits again at about three seconds.
const machineLoss = 2700 * time.Millisecond

// machineWrite arrived between two times, which hold however slowly the test runs.
type machineWrite struct {
	register, value int
	after, before   time.Time
}

// lossyMachine has two registers, and records the writes that reach it. For OPC UA, it is a relay in front of node-opcua.
type lossyMachine struct {
	t        *testing.T
	protocol string // tcp, rtuovertcp, serial or opcua
	address  string
	upstream string
	// loseNext makes a connection lose its packets after the next read, which precedes a write.
	loseNext atomic.Bool
	running  sync.WaitGroup

	mu        sync.Mutex
	registers [2]uint16
	writes    []machineWrite
}

type machineConn interface {
	io.ReadWriteCloser
	syscall.Conn
}

func startLossyMachine(t *testing.T, protocol string) *lossyMachine {
	m := &lossyMachine{t: t, protocol: protocol}
	t.Cleanup(m.running.Wait)
	switch protocol {
	case "serial":
		terminal := m.openTerminal()
		m.running.Go(func() { m.serve(terminal) })
		return m
	case "opcua":
		server := fieldbustest.OPCUA(t, "../internal/edge/opcua", t.TempDir())
		server.Do(t, "set", "register0", 0, 0, "Good")
		server.Do(t, "set", "register1", 0, 0, "Good")
		m.upstream = server.Ready[0]
		protocol = "opc.tcp"
	}
	var config net.ListenConfig
	config.SetMultipathTCP(false) // it has no packet filters
	l, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	m.address = protocol + "://" + l.Addr().String()
	m.running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			m.running.Go(func() { m.serve(conn.(*net.TCPConn)) })
		}
	})
	return m
}

func withDescriptor(conn syscall.Conn, use func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) { result = use(int(fd)) })
	return errors.Join(err, result)
}

func (m *lossyMachine) openTerminal() *os.File {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	err = withDescriptor(terminal, func(fd int) error {
		number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
		m.address = fmt.Sprint("/dev/pts/", number)
		raw := &unix.Termios{Cflag: unix.CS8 | unix.CREAD} // an echoed response would look like a write
		return errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetTermios(fd, unix.TCSETS, raw))
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return terminal
}

// serve polls, so that it knows a time at which each request had not arrived yet.
func (m *lossyMachine) serve(conn machineConn) {
	defer conn.Close()
	var out io.Writer = conn
	if m.upstream != "" {
		server, err := net.Dial("tcp", m.upstream)
		if err != nil {
			return
		}
		defer server.Close()
		m.running.Go(func() { io.Copy(conn, server) })
		out = server
	}
	var empty, deafUntil time.Time
	var input []byte
	buffer := make([]byte, 1<<16)
	for retry.Wait(m.t.Context(), 10*time.Millisecond) {
		now := time.Now()
		if !deafUntil.IsZero() && now.After(deafUntil) {
			deafUntil = time.Time{}
			m.dropPackets(conn, false)
		}
		var n int
		err := withDescriptor(conn, func(fd int) (err error) {
			n, err = unix.Read(fd, buffer)
			return err
		})
		if errors.Is(err, unix.EAGAIN) || m.protocol == "serial" && (n <= 0 || !deafUntil.IsZero()) {
			empty = now
			continue
		} else if n <= 0 {
			return
		}
		input = append(input, buffer[:n]...)
		for size := m.frameSize(input); size <= len(input); size = m.frameSize(input) {
			output, isRead := m.handle(input[:size], empty)
			if isRead && m.loseNext.Swap(false) {
				deafUntil = now.Add(machineLoss)
				m.dropPackets(conn, true)
			}
			out.Write(output)
			input = input[size:]
		}
	}
}

// dropPackets acts below TCP, so that the agent's kernel retransmits.
func (m *lossyMachine) dropPackets(conn machineConn, drop bool) {
	if m.protocol == "serial" {
		return
	}
	verdict := unix.SockFilter{Code: unix.BPF_RET, K: math.MaxUint32}
	if drop {
		verdict.K = 0
	}
	err := withDescriptor(conn, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &verdict})
	})
	if err != nil {
		m.t.Error(err)
	}
}

func (m *lossyMachine) frameSize(input []byte) int {
	switch {
	case m.protocol == "tcp":
		return 12
	case m.protocol == "opcua" && len(input) >= 8:
		return int(endian.LittleEndian.Uint32(input[4:]))
	}
	return 8
}

// handle returns the response, or the request for the OPC UA server.
func (m *lossyMachine) handle(frame []byte, after time.Time) (output []byte, isRead bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch m.protocol {
	case "opcua":
		const readRequest, writeRequest, serviceAt = 631, 673, 26
		_, rest, found := bytes.Cut(frame, []byte("register"))
		if found && endian.LittleEndian.Uint16(frame[serviceAt:]) == writeRequest {
			value := math.Float64frombits(endian.LittleEndian.Uint64(frame[len(frame)-8:]))
			m.writes = append(m.writes, machineWrite{int(rest[0] - '0'), int(value), after, time.Now()})
		}
		return frame, found && endian.LittleEndian.Uint16(frame[serviceAt:]) == readRequest
	case "tcp":
		body, isRead := m.modbus(frame[6:], after)
		return slices.Concat(frame[:5], []byte{byte(len(body))}, body), isRead
	}
	body, isRead := m.modbus(frame[:6], after)
	sum := uint16(0xffff)
	for _, b := range body {
		sum ^= uint16(b)
		for range 8 {
			sum = sum>>1 ^ (sum&1)*0xa001
		}
	}
	return endian.LittleEndian.AppendUint16(body, sum), isRead
}

func (m *lossyMachine) modbus(request []byte, after time.Time) (response []byte, isRead bool) {
	register := int(request[3])
	if request[1] == 3 {
		return endian.BigEndian.AppendUint16([]byte{request[0], 3, 2}, m.registers[register]), true
	}
	m.registers[register] = endian.BigEndian.Uint16(request[4:])
	m.writes = append(m.writes, machineWrite{register, int(m.registers[register]), after, time.Now()})
	return bytes.Clone(request), false
}

func (m *lossyMachine) received() []machineWrite {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.writes)
}

func (m *lossyMachine) device() string { return "plant-" + m.protocol }

// entry returns its line of the configuration. The OPC UA machine must be the last.
func (m *lossyMachine) entry(register int, permission string) string {
	if m.protocol == "opcua" {
		return fmt.Sprintf("opcua:\n  - {address: %q, security_mode: None, timeout: 2s, devices: [{device: %s, sensors: [{name: speed, node: 'nsu=urn:plant;s=register%d'%s}]}]}\n",
			m.address, m.device(), register, permission)
	}
	return fmt.Sprintf("  - {address: %q, devices: [{device: %s, interval: 1h, sensors: [{name: speed, table: holding, address: %d%s}]}]}\n",
		m.address, m.device(), register, permission)
}
