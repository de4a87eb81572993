package bottleneck

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strings"
)

// lockInstruction is an amd64 instruction at which a lock is being taken. The lock's address is in a register, plus an
// offset.
type lockInstruction struct {
	fileOffset uint64
	register   int // as instructions number them: AX, CX, DX, BX, SP, BP, SI, DI, R8 and so on
	offset     int64
}

// executable is the machine code of a program, with its table of lines. Both survive the stripping of symbols.
type executable struct {
	start      uint64 // the address of code
	fileOffset uint64 // where code is in the file
	code       []byte
	table      *gosym.Table
}

func readExecutable(name string) (*executable, error) {
	file, err := elf.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it is only read
	text, lines := file.Section(".text"), file.Section(".gopclntab")
	if file.Machine != elf.EM_X86_64 || file.Type != elf.ET_EXEC || text == nil || lines == nil {
		return nil, fmt.Errorf("%s is not a Go program for amd64 with fixed addresses: %w", name, errors.ErrUnsupported)
	}
	code, codeErr := text.Data()
	data, dataErr := lines.Data()
	if err := errors.Join(codeErr, dataErr); err != nil {
		return nil, err
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(data, text.Addr))
	return &executable{text.Addr, text.Offset, code, table}, err
}

// findLockInstructions returns the instructions that take a lock, by their line in the packages that have been
// analyzed.
func (x *executable) findLockInstructions(source *Source) map[position][]lockInstruction {
	found := map[position][]lockInstruction{}
	for _, function := range x.table.Funcs {
		for pc := function.Entry; pc < min(function.End, x.start+uint64(len(x.code))); pc++ {
			instruction, ok := x.decodeLock(pc)
			if !ok {
				continue
			}
			if at, ok := x.findCall(source, &function, pc); ok {
				found[at] = append(found[at], instruction)
			}
		}
	}
	return found
}

// findCall returns the line of the call that an instruction belongs to. An inlined instruction has a line of package
// sync, but the compiler marks the call with another instruction of its line. That is nearby, and usually before it.
func (x *executable) findCall(source *Source, function *gosym.Func, pc uint64) (position, bool) {
	const reach = 40 // bytes
	for _, step := range []int64{-1, 1} {
		for i := range int64(reach) {
			near := pc + uint64(i*step)
			if near < function.Entry || near >= function.End {
				break
			}
			file, line, _ := x.table.PCToLine(near)
			p := source.findPackage(file)
			if p == nil || p.analysis == nil {
				continue
			}
			if at := (position{p.path, path.Base(file), line}); p.analysis.lockLines[at] {
				return at, true
			}
		}
	}
	return position{}, false
}

// decodeLock recognizes a call of a method that takes a lock, and the compare-and-swap of such a method that was
// inlined. It need not know where instructions begin: the call's target or the table of lines confirms a match.
func (x *executable) decodeLock(pc uint64) (lockInstruction, bool) {
	const (
		call       = 0xe8
		lockPrefix = 0xf0
		longest    = 11 // bytes of a compare-and-swap, and one more
	)
	code := x.code[pc-x.start:]
	if len(code) < longest {
		return lockInstruction{}, false
	}
	fileOffset := pc - x.start + x.fileOffset
	switch code[0] {
	case call:
		target := pc + 5 + uint64(int32(binary.LittleEndian.Uint32(code[1:])))
		f := x.table.PCToFunc(target)
		isLock := f != nil && f.Entry == target &&
			(strings.HasSuffix(f.Name, "Mutex).Lock") || strings.HasSuffix(f.Name, "Mutex).TryLock"))
		return lockInstruction{fileOffset: fileOffset}, isLock // the receiver is in AX
	case lockPrefix:
		instruction, rest := decodeCompareAndSwap(code[1:longest])
		if rest == nil {
			break
		}
		// Linux does not probe an instruction with this prefix. The register is still the same at the next one.
		instruction.fileOffset = fileOffset + uint64(longest-len(rest))
		file, _, _ := x.table.PCToLine(pc)
		return instruction, path.Base(path.Dir(file)) == "sync"
	}
	return lockInstruction{}, false
}

// decodeCompareAndSwap decodes CMPXCHG with an operand of the form offset(register). It returns the code after it, or
// nil for another instruction.
//
//	[REX: 0100 W R X B]  0F B1  ModRM: mode(2) source(3) base(3)  [SIB, if base is 4]
//	[offset of 1 or 4 bytes, by mode]
func decodeCompareAndSwap(code []byte) (instruction lockInstruction, rest []byte) {
	const sibWithoutIndex = 0x24
	if code[0]&0xf0 == 0x40 {
		instruction.register = int(code[0]&1) << 3
		code = code[1:]
	}
	if !bytes.HasPrefix(code, []byte{0x0f, 0xb1}) {
		return instruction, nil
	}
	mode := code[2] >> 6
	base := code[2] & 7
	rest = code[3:]
	instruction.register |= int(base)
	if base == 4 {
		if rest[0] != sibWithoutIndex {
			return instruction, nil
		}
		rest = rest[1:]
	}
	switch {
	case mode == 0 && base != 5: // 5 is relative to the instruction
		return instruction, rest
	case mode == 1:
		instruction.offset = int64(int8(rest[0]))
		return instruction, rest[1:]
	case mode == 2:
		instruction.offset = int64(int32(binary.LittleEndian.Uint32(rest)))
		return instruction, rest[4:]
	}
	return instruction, nil
}
