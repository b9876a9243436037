package quired

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
)

const (
	opMsg       = 2013
	headerBytes = 16
	// The flag bits, and the kind byte of the only section.
	beforeDocumentBytes = 5
	// Replies to these commands are small.
	replyBytesMax = 1 << 20
)

var errReply = errors.New("quired: malformed reply")

// field is a command field whose value is a string, an int64 or a bool.
type field struct {
	name  string
	value any
}

// run sends an admin command as OP_MSG, so that this module does not depend on a driver.
func (s *Server) run(fields ...field) (map[string]any, error) {
	connection, err := net.Dial("tcp", s.address)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	if _, err := connection.Write(message(append(fields, field{"$db", "admin"}))); err != nil {
		return nil, err
	}
	var header [headerBytes]byte
	if _, err := io.ReadFull(connection, header[:]); err != nil {
		return nil, err
	}
	length := binary.LittleEndian.Uint32(header[:])
	if length < headerBytes+beforeDocumentBytes+4 || length > replyBytesMax {
		return nil, errReply
	}
	rest := make([]byte, length-headerBytes)
	if _, err := io.ReadFull(connection, rest); err != nil {
		return nil, err
	}
	reply, err := read(rest[beforeDocumentBytes+4:])
	if err != nil {
		return nil, err
	}
	if reply["ok"] != 1.0 {
		return nil, fmt.Errorf("quired: %v", reply["errmsg"])
	}
	return reply, nil
}

func message(fields []field) []byte {
	little := binary.LittleEndian
	var document []byte
	for _, field := range fields {
		name := append([]byte(field.name), 0)
		switch value := field.value.(type) {
		case string:
			document = append(append(document, 2), name...)
			document = little.AppendUint32(document, uint32(len(value)+1))
			document = append(append(document, value...), 0)
		case bool:
			document = append(append(document, 8), name...)
			flag := byte(0)
			if value {
				flag = 1
			}
			document = append(document, flag)
		case int64:
			document = append(append(document, 18), name...)
			document = little.AppendUint64(document, uint64(value))
		}
	}
	documentBytes := uint32(4 + len(document) + 1)
	var message []byte
	for _, number := range []uint32{headerBytes + beforeDocumentBytes + documentBytes, 1, 0, opMsg, 0} {
		message = little.AppendUint32(message, number)
	}
	message = little.AppendUint32(append(message, 0), documentBytes)
	return append(append(message, document...), 0)
}

// read returns the number, string and boolean fields of a BSON document without its length prefix.
func read(document []byte) (map[string]any, error) {
	little := binary.LittleEndian
	found := map[string]any{}
	for len(document) > 0 && document[0] != 0 {
		kind := document[0]
		name, rest, terminated := bytes.Cut(document[1:], []byte{0})
		length, known := valueBytes(kind, rest)
		if !terminated || !known || length < 0 || length > len(rest) {
			return nil, errReply
		}
		value := rest[:length]
		switch kind {
		case 1:
			found[string(name)] = math.Float64frombits(little.Uint64(value))
		case 2:
			found[string(name)] = string(bytes.TrimSuffix(value[4:], []byte{0}))
		case 8:
			found[string(name)] = value[0] != 0
		case 16:
			found[string(name)] = int64(int32(little.Uint32(value)))
		case 18:
			found[string(name)] = int64(little.Uint64(value))
		}
		document = rest[length:]
	}
	return found, nil
}

func valueBytes(kind byte, rest []byte) (int, bool) {
	switch kind {
	case 8:
		return 1, true
	case 10:
		return 0, true
	case 16:
		return 4, true
	case 1, 9, 17, 18:
		return 8, true
	case 2, 3, 4:
		if len(rest) < 4 {
			return 0, false
		}
		length := int(int32(binary.LittleEndian.Uint32(rest)))
		if kind == 2 {
			length += 4
		}
		return length, length >= 4
	}
	return 0, false
}
