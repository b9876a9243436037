// Package quired starts a MongoDB-compatible server for tests, and controls its data and clock.
package quired

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// The id of the log message "Waiting for connections".
const waitingForConnections = `"id":23016,`

// The number of log lines that a startup error includes.
const linesShown = 20

var portInLog = regexp.MustCompile(`"port":(\d+)`)

// Server is an in-memory server. It runs until Stop is called, or until this process exits or is killed.
type Server struct {
	// URI is the connection string.
	URI string

	address string
	process *exec.Cmd
	forks   atomic.Int64
}

// Start starts a server with optional command-line arguments, and waits until it accepts connections.
func Start(args ...string) (*Server, error) {
	binary, err := findBinary()
	if err != nil {
		return nil, err
	}
	argv := []string{"--port", "0", "--bind_ip", "127.0.0.1", "--nounixsocket", "--storageEngine", "inMemory",
		"--setParameter", "enableTestCommands=1", "--endWithInput"}
	process := exec.Command(binary, append(argv, args...)...)
	input, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	process.Stdout, process.Stderr = writer, writer
	err = process.Start()
	writer.Close()
	if err != nil {
		output.Close()
		return nil, err
	}
	log := bufio.NewReader(output)
	port, err := waitForPort(log)
	if err != nil {
		output.Close()
		input.Close()
		process.Wait()
		return nil, err
	}
	go func() {
		// Drain the log, or the server blocks. Keep its standard input open, or the server exits.
		io.Copy(io.Discard, log)
		output.Close()
		runtime.KeepAlive(input)
	}()
	address := "127.0.0.1:" + port
	return &Server{URI: "mongodb://" + address + "/", address: address, process: process}, nil
}

func waitForPort(log *bufio.Reader) (string, error) {
	var last []string
	for {
		line, err := log.ReadString('\n')
		port := portInLog.FindStringSubmatch(line)
		if strings.Contains(line, waitingForConnections) && port != nil {
			return port[1], nil
		}
		last = append(last, line)
		if len(last) > linesShown {
			last = last[1:]
		}
		if errors.Is(err, io.EOF) {
			return "", fmt.Errorf("quired exited during startup:\n%s", strings.Join(last, ""))
		}
		if err != nil {
			return "", err
		}
	}
}

// Stop stops the server, and waits for it to exit.
func (s *Server) Stop() error {
	if err := s.process.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return s.process.Wait()
}

// Snapshot saves the state of all databases as a named snapshot.
func (s *Server) Snapshot(name string) error {
	_, err := s.run(field{"quireSnapshot", name})
	return err
}

// Restore restores all databases from a snapshot.
func (s *Server) Restore(name string) error {
	_, err := s.run(field{"quireRestore", name})
	return err
}

// Fork creates a copy-on-write copy of a database, and returns its name. Give each parallel test its own fork.
func (s *Server) Fork(database string) (string, error) {
	name := fmt.Sprintf("%s_%d", database, s.forks.Add(1))
	_, err := s.run(field{"quireFork", database}, field{"to", name})
	return name, err
}

// Advance advances the server's clock. Data that expires by then is deleted before it returns.
func (s *Server) Advance(by time.Duration) error {
	_, err := s.run(field{"quireClock", int64(1)}, field{"advanceMS", by.Milliseconds()})
	return err
}

// ResetTime resets the server's clock to the system time.
func (s *Server) ResetTime() error {
	_, err := s.run(field{"quireClock", int64(1)}, field{"reset", true})
	return err
}

// Expire deletes expired documents now, and returns their number.
func (s *Server) Expire() (int64, error) {
	reply, err := s.run(field{"quireExpire", int64(1)})
	deleted, _ := reply["deleted"].(int64)
	return deleted, err
}

// Seed seeds $sample and $rand, which makes them reproducible.
func (s *Server) Seed(number int64) error {
	_, err := s.run(field{"quireSeed", number})
	return err
}
