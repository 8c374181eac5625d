package floor

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// beat is as long as a latency of 10 ms at p99 allows.
const beat = 6 * time.Millisecond

const (
	packetConnect, packetPublishQoS1 = 0x10, 0x32
	packetBytesMax                   = 4 << 10
	connack, puback                  = "\x20\x02\x00\x00", "\x40\x02"
)

// Config of a node.
type Config struct {
	MQTT   string // address for clients
	Listen string // for the node before it
	Next   string // the Listen of the node behind it
	Dir    string
}

// node has what is being gathered.
type node struct {
	mu    sync.Mutex
	batch []byte
	total uint64
	acks  map[net.Conn][]byte
	begun chan struct{}
}

// Serve runs a node until something fails. It leaves its files and goroutines to the end of the process.
func Serve(cfg Config) error {
	own, err := newLog(cfg.Dir, ownLog)
	if err != nil {
		return err
	}
	copied, err := newLog(cfg.Dir, copiedLog)
	if err != nil {
		return err
	}
	n := &node{batch: make([]byte, headBytes), acks: map[net.Conn][]byte{}, begun: make(chan struct{}, 1)}
	failed := make(chan error, 3)
	go func() { failed <- accept(cfg.Listen, func(c net.Conn) { failed <- keepCopies(c, copied) }) }()
	next, err := net.Dial("tcp", cfg.Next)
	for ; err != nil && len(failed) == 0; next, err = net.Dial("tcp", cfg.Next) {
		time.Sleep(100 * time.Millisecond)
	}
	if err == nil {
		go func() { failed <- n.commit(own, next) }()
		go func() { failed <- accept(cfg.MQTT, n.read) }()
	}
	return <-failed
}

func accept(addr string, serve func(net.Conn)) error {
	l, err := net.Listen("tcp", addr)
	for err == nil {
		var c net.Conn
		if c, err = l.Accept(); err == nil {
			go serve(c)
		}
	}
	return err
}

// read gathers what a client publishes, until it sends anything else.
func (n *node) read(c net.Conn) {
	defer func() { _ = c.Close() }() // the client sees the end
	r, buf := bufio.NewReader(c), make([]byte, packetBytesMax)
	for {
		kind, err := r.ReadByte()
		if err != nil {
			return
		}
		length, err := binary.ReadUvarint(r)
		if err != nil || length < 4 || length > packetBytesMax {
			return
		}
		body := buf[:length]
		if _, err := io.ReadFull(r, body); err != nil {
			return
		}
		switch id := 2 + int(binary.BigEndian.Uint16(body)); {
		case kind == packetConnect:
			_, _ = io.WriteString(c, connack) // the next read fails too
		case kind == packetPublishQoS1 && id+2 <= len(body):
			n.gather(c, body, body[id:id+2])
		default:
			return
		}
	}
}

func (n *node) gather(c net.Conn, publish, id []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.batch) == headBytes {
		n.begun <- struct{}{}
	}
	n.batch, n.acks[c] = append(n.batch, publish...), append(append(n.acks[c], puback...), id...)
	n.total++
}

// commit stores and acknowledges a batch at every beat that has one. All nodes beat together, which wakes them less often.
func (n *node) commit(own *log, next net.Conn) error {
	batch, answer := make([]byte, headBytes), make([]byte, 1)
	for {
		<-n.begun
		time.Sleep(beat - time.Duration(time.Now().UnixNano())%beat)
		n.mu.Lock()
		acks := n.acks
		batch, n.batch, n.acks = n.batch, batch[:headBytes], map[net.Conn][]byte{}
		binary.LittleEndian.PutUint32(batch, uint32(len(batch)))
		binary.LittleEndian.PutUint64(batch[4:], n.total)
		n.mu.Unlock()
		if _, err := next.Write(batch); err != nil {
			return err
		}
		if err := own.store(batch); err != nil {
			return err
		}
		if _, err := io.ReadFull(next, answer); err != nil {
			return err
		}
		for c, b := range acks {
			_, _ = c.Write(b) // a client that has gone wants none
		}
	}
}

// keepCopies stores the batches of the node before, and answers each.
func keepCopies(c net.Conn, copied *log) error {
	r := bufio.NewReaderSize(c, 64<<10)
	for batch := []byte(nil); ; {
		head, err := r.Peek(headBytes)
		if err != nil {
			return err
		}
		length := min(max(int(binary.LittleEndian.Uint32(head)), headBytes), logBytes)
		batch = slices.Grow(batch[:0], length)[:length]
		if _, err := io.ReadFull(r, batch); err != nil {
			return err
		}
		if err := copied.store(batch); err != nil {
			return err
		}
		if _, err := c.Write(batch[:1]); err != nil {
			return err
		}
	}
}
