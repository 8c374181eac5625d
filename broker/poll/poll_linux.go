package poll

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// eventsMax is how many sockets one system call reports.
const eventsMax = 256

// Poller waits for all its sockets.
type Poller struct {
	epoll int
	file  *os.File // epoll, which Go's own poller watches
	done  chan struct{}

	mu      sync.RWMutex
	sockets []*Socket // by descriptor; grows to the highest number in use
	closed  atomic.Bool
}

// Socket is one TCP connection known to a Poller.
type Socket struct {
	poller *Poller
	raw    syscall.RawConn
	ready  func()
	fd     int32 // once added
	state  atomic.Uint32
}

// Bits of Socket.state. The descriptor stays in epoll, which reports each arrival once. So a message costs one read, without a
// system call to arm the socket or to find it empty.
const (
	added   = 1 << iota // epoll has the descriptor
	armed               // the next event calls ready
	drained             // a read has emptied the socket, and no event has followed
	unusual             // a short read proves nothing, because the end, an error or urgent data may follow
)

// New starts a poller.
func New() (*Poller, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create epoll instance: %w", err)
	}
	if err := unix.SetNonblock(epoll, true); err != nil {
		return nil, errors.Join(fmt.Errorf("make epoll instance nonblocking: %w", err), unix.Close(epoll))
	}
	p := &Poller{epoll: epoll, file: os.NewFile(uintptr(epoll), "epoll"), done: make(chan struct{})}
	raw, err := p.file.SyscallConn()
	if err == nil {
		err = p.file.SetReadDeadline(time.Time{}) // fails unless Go's poller has accepted the file
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("watch epoll instance: %w", err), p.file.Close())
	}
	go p.run(raw)
	return p, nil
}

// Socket makes nc one that can be armed. ready is called as Arm says.
func (p *Poller) Socket(nc *net.TCPConn, ready func()) (*Socket, error) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("get file descriptor: %w", err)
	}
	return &Socket{poller: p, raw: raw, ready: ready}, nil
}

// attempt is one read or write. A closure and its variables would be allocated each time.
type attempt struct {
	read   func(fd uintptr) bool
	write  func(fd uintptr)
	socket *Socket
	b      []byte
	n      int
	err    error
}

var attempts = sync.Pool{New: func() any {
	a := new(attempt)
	a.read = func(fd uintptr) bool {
		a.n, a.err = a.socket.read(int(fd), a.b)
		return true
	}
	a.write = func(fd uintptr) { a.n, a.err = unix.Write(int(fd), a.b) }
	return a
}}

func (s *Socket) newAttempt(b []byte) *attempt {
	a := attempts.Get().(*attempt)
	a.socket = s
	a.b = b
	return a
}

// finish returns the result, and recycles a.
func (a *attempt) finish() (int, error) {
	n, err := a.n, a.err
	*a = attempt{read: a.read, write: a.write}
	attempts.Put(a)
	return n, err
}

func (s *Socket) read(fd int, b []byte) (n int, err error) {
	// The bit is set before the read, so that an event during the read clears it.
	if s.state.Or(drained)&(added|drained|unusual) == added|drained {
		return 0, unix.EAGAIN
	}
	for err = unix.EINTR; err == unix.EINTR; {
		n, err = unix.Read(fd, b)
	}
	if err != unix.EAGAIN && (n <= 0 || n == len(b) || s.state.Load()&unusual != 0) {
		s.state.And(^uint32(drained))
	}
	return n, err
}

// TryWrite writes as much of b as the socket takes at once, whatever its deadline. An ordinary write of the rest reports any error.
// No other write may be in progress.
func (s *Socket) TryWrite(b []byte) int {
	a := s.newAttempt(b)
	_ = s.raw.Control(a.write) // a closed socket takes nothing
	n, _ := a.finish()
	return max(n, 0)
}

// TryRead reads what is there, ErrWouldBlock when nothing is, io.EOF at the end. The
// connection's read deadline applies: one that is over is an error. After the first Arm,
// new bytes count as there once the poller has noticed them.
func (s *Socket) TryRead(b []byte) (int, error) {
	a := s.newAttempt(b)
	rerr := s.raw.Read(a.read)
	n, err := a.finish()
	switch {
	case rerr != nil:
		return 0, rerr
	case err == unix.EAGAIN:
		return 0, ErrWouldBlock
	case err != nil:
		return 0, fmt.Errorf("read: %w", err)
	case n == 0 && len(b) > 0:
		return 0, io.EOF
	}
	return n, nil
}

// Ended reports whether the other side of nc has closed it, without reading what may have come before.
func Ended(nc *net.TCPConn) bool {
	raw, err := nc.SyscallConn()
	if err != nil {
		return true
	}
	n := 1
	return raw.Control(func(fd uintptr) {
		n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
	}) != nil || err == nil && n > 0
}

// InputAge returns the time since the kernel last received data on nc, or 0 if that is unknown.
func InputAge(nc *net.TCPConn) (age time.Duration) {
	raw, err := nc.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // a closed socket has no age
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			age = time.Duration(info.Last_data_recv) * time.Millisecond
		}
	})
	return age
}

// Arm asks for one call of ready when there is something to read, or the end, or an
// error. It does not block; ready may run before it returns.
func (s *Socket) Arm() error {
	if s.poller.closed.Load() {
		return ErrClosed
	}
	if s.state.Load()&added == 0 {
		return s.add()
	}
	if err := s.raw.Control(func(uintptr) {}); err != nil {
		return err
	}
	if s.state.Or(armed)&drained == 0 && s.state.And(^uint32(armed))&armed != 0 {
		go s.ready() // the caller may hold a lock that ready needs
	}
	return nil
}

// add gives the descriptor to epoll, which reports the bytes that are already there.
func (s *Socket) add() error {
	var err error
	s.state.Store(added | armed | drained)
	if rerr := s.raw.Control(func(fd uintptr) { err = s.poller.add(s, int(fd)) }); rerr != nil {
		err = rerr
	}
	if err != nil {
		s.Forget()
		s.state.Store(0)
	}
	return err
}

func (p *Poller) add(s *Socket, fd int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		return ErrClosed
	}
	for fd >= len(p.sockets) {
		p.sockets = append(p.sockets, make([]*Socket, max(64, len(p.sockets)/4))...)
	}
	p.sockets[fd] = s
	s.fd = int32(fd)
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLPRI | unix.EPOLLRDHUP | unix.EPOLLET, Fd: s.fd}
	if err := unix.EpollCtl(p.epoll, unix.EPOLL_CTL_ADD, fd, &event); err != nil {
		return fmt.Errorf("watch descriptor: %w", err)
	}
	return nil
}

// Release stops watching a socket that is not armed, until the next Arm. Each arrival would otherwise wake the poller for
// nothing while a goroutine waits in an ordinary read.
func (s *Socket) Release() {
	if s.state.Load()&added == 0 {
		return
	}
	removed := false
	_ = s.raw.Control(func(fd uintptr) { removed = s.poller.remove(int(fd)) }) // a closed socket has left epoll
	if removed {
		s.Forget()
		s.state.Store(0)
	}
}

func (p *Poller) remove(fd int) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return !p.closed.Load() && unix.EpollCtl(p.epoll, unix.EPOLL_CTL_DEL, fd, nil) == nil
}

// Forget drops the poller's reference to s; call it when the connection ends.
func (s *Socket) Forget() {
	if s.state.Load()&added == 0 {
		return
	}
	s.poller.mu.Lock()
	defer s.poller.mu.Unlock()
	if int(s.fd) < len(s.poller.sockets) && s.poller.sockets[s.fd] == s {
		s.poller.sockets[s.fd] = nil
	}
}

// run waits in Go's poller. A blocking epoll_wait would hold one of the scheduler's processors, and with it the goroutines
// that have just been woken, until the runtime's monitor notices.
func (p *Poller) run(raw syscall.RawConn) {
	defer close(p.done)
	events := make([]unix.EpollEvent, eventsMax)
	_ = raw.Read(func(uintptr) bool { // fails when Close closes the file
		for {
			n, err := unix.EpollWait(p.epoll, events, 0)
			if err == unix.EINTR {
				continue
			}
			if err != nil {
				return true
			}
			p.notify(events[:n])
			if n < len(events) {
				return false
			}
		}
	})
}

func (p *Poller) notify(events []unix.EpollEvent) {
	for _, e := range events {
		p.mu.RLock()
		s := p.sockets[e.Fd]
		p.mu.RUnlock()
		if s == nil {
			continue
		}
		if e.Events != unix.EPOLLIN {
			s.state.Or(unusual)
		}
		if s.state.And(^uint32(armed|drained))&armed != 0 {
			s.ready()
		}
	}
}

// Close ends the goroutine. Sockets stay open and are not reported any more.
func (p *Poller) Close() error {
	p.mu.Lock()
	wasClosed := p.closed.Swap(true)
	p.mu.Unlock()
	if wasClosed {
		return nil
	}
	err := p.file.Close()
	<-p.done
	return err
}
