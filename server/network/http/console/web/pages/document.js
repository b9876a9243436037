// The dialog that shows, edits, inserts or deletes one document.
import { html, useMemo } from "/libraries.mjs";
import { Editor } from "../components/editor.js";
import { Dialog, Failure } from "../components/elements.js";
import { onFields, useAction } from "../components/hooks.js";
import { run } from "../driver/client.js";
import { changeDocument, editableText } from "../driver/edits.js";
import { format, parse } from "../driver/syntax.js";
import { typeChanges } from "../driver/values.js";

function initialText(original, isDerived) {
  try {
    if (isDerived) throw new Error("The result of a projection or a pipeline is read-only.");
    return { current: original ? editableText(original) : "{\n  \n}" };
  } catch (error) {
    return { current: format(original), readOnlyReason: error.message };
  }
}

export function DocumentDialog({ namespace, original, isDerived, onClose, onSaved }) {
  const text = useMemo(() => initialText(original, isDerived), []);
  const action = useAction();
  const save = async () => {
    const edited = parse(text.current);
    if (!(edited instanceof Map)) throw new Error("Expected a document: { … }");
    if (!original) return run(namespace.database, { insert: namespace.collection, documents: [edited] }).then(onSaved);
    const changes = typeChanges(original, edited);
    if (changes.length && !confirm(`Change these types?\n\n${changes.join("\n")}`)) return;
    return changeDocument(namespace, original, edited).then(onSaved);
  };
  const remove = () => confirm("Delete this document?") && changeDocument(namespace, original).then(onSaved);
  const isLocked = action.isRunning || Boolean(text.readOnlyReason);
  return html`
    <${Dialog} title="${namespace.database}.${namespace.collection}" onClose=${onClose}>
      <form class="stack" onSubmit=${onFields(() => isLocked || action.start(save))}>
        <${Editor} label="Document" text=${text} />
        <${Failure} error=${action.error} />
        <div class="row">
          <span class="muted grow">${text.readOnlyReason ?? '5 is an Int32, 5.0 a Double, and Long("5") a Long.'}</span>
          ${original && !isDerived && html`
            <button type="button" class="danger" disabled=${action.isRunning} onClick=${() => action.start(remove)}>Delete</button>`}
          <button class="primary" disabled=${isLocked}>Save</button>
        </div>
      </form>
    <//>`;
}
