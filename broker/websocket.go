package broker

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

// WebSocket says which requests are upgraded.
type WebSocket struct {
	// Path of the endpoint, "/mqtt" by default. Other paths are answered 404.
	Path string

	// Origins lists the web origins (https://console.example.net) whose pages may
	// connect, "*" is all of them. Empty: only pages that come from the same host.
	// Clients that are no browsers send no origin and are not concerned.
	Origins []string

	// CheckHost, unless nil, can refuse a request for its host name. The client reads the error. It does not block.
	CheckHost func(*http.Request) error
}

const (
	upgradeBytesMax = 8 << 10 // of the HTTP request, headers included
	upgradeBuffer   = 512
	// websocketPong bounds the write of a control frame, and the message that is being
	// written beside it: not less than what that may take by default.
	websocketPong      = 30 * time.Second
	websocketClosing   = 100 * time.Millisecond // the same for the last frame
	websocketFrameKept = 16 << 10
)

var upgradeBuffers sync.Pool

// upgrade reads the HTTP request that begins the connection and answers it.
func (w *WebSocket) upgrade(nc net.Conn) (net.Conn, error) {
	br := bufio.NewReaderSize(io.LimitReader(nc, upgradeBytesMax), 1<<10)
	req, err := http.ReadRequest(br)
	if err != nil {
		return nil, fmt.Errorf("read WebSocket upgrade: %w", err)
	}
	ws, err := w.answer(&upgradeWriter{nc: nc, br: br, header: http.Header{}}, req)
	if err != nil {
		return nil, err
	}
	ws.Conn = nc
	return ws, nil
}

// answer makes a request that begins a connection one for MQTT, or says why not.
func (w *WebSocket) answer(rw http.ResponseWriter, req *http.Request) (*websocketConn, error) {
	if !w.serves(req.URL.Path) {
		http.Error(rw, "MQTT is served at /mqtt, or at the path set in mqtt.websocket.path", http.StatusNotFound)
		return nil, fmt.Errorf("upgrade request for unknown path %.100q", req.URL.Path)
	}
	if w.CheckHost != nil {
		if err := w.CheckHost(req); err != nil {
			http.Error(rw, err.Error(), http.StatusMisdirectedRequest)
			return nil, err
		}
	}
	protocol := subprotocol(websocket.Subprotocols(req))
	if protocol == "" {
		http.Error(rw, "this is an MQTT broker: connect with the WebSocket subprotocol mqtt", http.StatusBadRequest)
		return nil, fmt.Errorf("upgrade request without the mqtt subprotocol")
	}
	up := websocket.Upgrader{Subprotocols: []string{protocol}, ReadBufferSize: upgradeBuffer,
		WriteBufferSize: upgradeBuffer, WriteBufferPool: &upgradeBuffers, CheckOrigin: w.allowed}
	ws, err := up.Upgrade(rw, req, nil)
	if err != nil {
		return nil, fmt.Errorf("upgrade to WebSocket: %w", err)
	}
	c := newWebsocketConn(ws.NetConn()) // it waits in reads: frames are taken apart here
	c.request = req
	return c, nil
}

func (w *WebSocket) serves(path string) bool {
	return path == w.Path || w.Path == "" && path == "/mqtt"
}

// subprotocol chooses among those that the client offers: the standard's name, else one that
// stands for a version of MQTT ("mqttv3.1", "mqtt-v5"). CONNECT says which version it is. A client
// ends the connection unless it is answered with a name that it has offered.
func subprotocol(offered []string) string {
	if slices.Contains(offered, "mqtt") {
		return "mqtt"
	}
	for _, name := range offered {
		if len(name) >= 4 && strings.EqualFold(name[:4], "mqtt") {
			return name
		}
	}
	return ""
}

func (w *WebSocket) allowed(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || slices.Contains(w.Origins, "*") || slices.Contains(w.Origins, origin) {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && len(w.Origins) == 0 && strings.EqualFold(u.Host, r.Host)
}

// upgradeWriter is the little of an HTTP server that an upgrade needs; the
// connection's deadline is the broker's, and only one request is ever answered.
type upgradeWriter struct {
	nc     net.Conn
	br     *bufio.Reader
	header http.Header
	status int
}

func (u *upgradeWriter) Header() http.Header { return u.header }

func (u *upgradeWriter) WriteHeader(status int) { u.status = status }

func (u *upgradeWriter) Write(p []byte) (int, error) {
	if u.status == 0 {
		u.status = http.StatusOK
	}
	resp := http.Response{StatusCode: u.status, ProtoMajor: 1, ProtoMinor: 1, Header: u.header, Close: true,
		ContentLength: int64(len(p)), Body: io.NopCloser(strings.NewReader(string(p)))}
	if err := resp.Write(u.nc); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Hijack implements http.Hijacker.
func (u *upgradeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return deadlineless{u.nc}, bufio.NewReadWriter(u.br, bufio.NewWriterSize(u.nc, 512)), nil
}

// deadlineless keeps the library from moving deadlines, which are the broker's.
type deadlineless struct{ net.Conn }

func (deadlineless) SetDeadline(time.Time) error      { return nil }
func (deadlineless) SetReadDeadline(time.Time) error  { return nil }
func (deadlineless) SetWriteDeadline(time.Time) error { return nil }

// websocketConn is a stream of bytes in binary messages. Deadlines, addresses and
// the TLS state are those of the connection below, and so is waiting: a read that
// finds nothing leaves everything as it is.
type websocketConn struct {
	net.Conn
	frames frames
	failed error // what the client has done wrong, once its last good bytes are out
	said   bool  // a close frame has been sent

	request *http.Request // until it is known who the client is
}

// requestOf is the one that has begun a WebSocket.
func requestOf(nc net.Conn) *http.Request {
	if ws, ok := nc.(*websocketConn); ok {
		return ws.request
	}
	return nil
}

func forgetRequest(nc net.Conn) {
	if ws, ok := nc.(*websocketConn); ok {
		ws.request = nil
	}
}

func newWebsocketConn(nc net.Conn) *websocketConn {
	c := &websocketConn{Conn: nc}
	c.frames.reply = c.control
	return c
}

// Read is called by one goroutine. MQTT packets may begin and end anywhere in a
// message; a text message is against the standard and ends the connection.
func (c *websocketConn) Read(p []byte) (int, error) {
	for {
		if c.failed != nil {
			return 0, c.failed
		}
		n, err := c.Conn.Read(p)
		if n == 0 {
			return 0, err
		}
		n, c.failed = c.frames.take(p[:n]) // an error of the read comes again
		if c.failed != nil {
			c.sayGoodbye(closeCode(c.failed))
		}
		if n > 0 {
			return n, nil
		}
	}
}

// frameBuffers are for frames that are written; larger ones than websocketFrameKept
// are not kept.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Write is called by one goroutine at a time and sends one message, in one write:
// control frames that are sent meanwhile do not get into it.
func (c *websocketConn) Write(p []byte) (int, error) {
	buf := frameBuffers.Get().(*[]byte)
	frame := appendFrame((*buf)[:0], frameBinary, p)
	_, err := c.Conn.Write(frame)
	if cap(frame) <= websocketFrameKept {
		*buf = frame
		frameBuffers.Put(buf)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// control sends a control frame. The deadline that the last message was written under
// may be over.
func (c *websocketConn) control(op byte, payload []byte) {
	if c.said {
		return
	}
	d := websocketPong
	if c.said = op == frameClose; c.said {
		d = websocketClosing
	}
	_ = c.SetWriteDeadline(time.Now().Add(d))
	_, _ = c.Conn.Write( // whoever is gone does not hear it
		appendFrame(nil, op, payload))
}

// CloseWrite tells the client that nothing more comes.
func (c *websocketConn) CloseWrite() error {
	c.sayGoodbye(closeNormal)
	return closeWrite(c.Conn)
}

func (c *websocketConn) sayGoodbye(code uint16) {
	c.control(frameClose, binary.BigEndian.AppendUint16(nil, code))
}

// Close says good-bye and closes the socket.
func (c *websocketConn) Close() error {
	c.sayGoodbye(closeNormal)
	return c.Conn.Close()
}
