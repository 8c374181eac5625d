package natstest

import (
	"io"
	"net"
	"sync"
	"time"
)

// Link returns the address of a proxy that limits the bandwidth from the server, and adds a delay to each burst of data.
func (s *Server) Link(bytesPerSecond int, delay time.Duration) string {
	s.tb.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.tb.Fatal(err)
	}
	var running sync.WaitGroup
	s.tb.Cleanup(func() {
		_ = listener.Close()
		s.Kill() // ends the connections
		running.Wait()
	})
	addr := s.Addr
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", addr)
			if err != nil {
				_ = client.Close()
				continue
			}
			running.Go(func() {
				defer server.Close()
				_, _ = io.Copy(server, client)
			})
			running.Go(func() {
				defer client.Close()
				_, _ = io.Copy(slowWriter{client, bytesPerSecond, delay}, server)
			})
		}
	})
	return listener.Addr().String()
}

type slowWriter struct {
	to             io.Writer
	bytesPerSecond int
	delay          time.Duration
}

func (w slowWriter) Write(b []byte) (int, error) {
	time.Sleep(w.delay + time.Duration(len(b))*time.Second/time.Duration(w.bytesPerSecond))
	return w.to.Write(b)
}
