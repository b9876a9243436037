// A CodeMirror editor for queries and documents.
import {
  EditorView, StreamLanguage, bracketMatching, classHighlighter, defaultKeymap, history, historyKeymap, html,
  jsonMode, keymap, placeholder, syntaxHighlighting, useLayoutEffect, useRef,
} from "/libraries.mjs";

const language = StreamLanguage.define(jsonMode);
// A longer text is neither highlighted nor wrapped. To wrap a line of several megabytes, the browser lays out
// over a million characters at each keystroke; without wrapping, it lays out only the visible part.
const STYLED_LENGTH_MAX = 200_000;

/** Edits `text.current`. Ctrl-Enter submits the enclosing form. */
export function Editor({ label, text, hint = "" }) {
  const parent = useRef();
  useLayoutEffect(() => {
    const submit = () => {
      parent.current.closest("form").requestSubmit();
      return true;
    };
    const extensions = [
      keymap.of([{ key: "Mod-Enter", run: submit }, ...defaultKeymap, ...historyKeymap]),
      history(),
      placeholder(hint),
      EditorView.contentAttributes.of({ "aria-label": label }),
      EditorView.updateListener.of(({ docChanged, state }) => {
        if (docChanged) text.current = state.doc.toString();
      }),
    ];
    if (text.current.length <= STYLED_LENGTH_MAX) {
      extensions.push(EditorView.lineWrapping, language, bracketMatching(), syntaxHighlighting(classHighlighter));
    }
    const view = new EditorView({ doc: text.current, extensions, parent: parent.current });
    return () => view.destroy();
  }, [text]);
  return html`<div class="field"><span>${label}</span><div ref=${parent} /></div>`;
}
