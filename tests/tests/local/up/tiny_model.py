"""Writes model.gguf: a real Llama model of 100 kB that replies "Hello from zero" to anything.

Its one layer adds nothing, so the next token depends only on the last.
"""

import gguf
import numpy as np

WIDTH = 32
REPLY = ["▁Hello", "▁from", "▁zero", "</s>"]
KINDS = {
    "<unk>": gguf.TokenType.UNKNOWN,
    "<s>": gguf.TokenType.CONTROL,
    **{f"<0x{byte:02X}>": gguf.TokenType.BYTE for byte in range(256)},
    **dict.fromkeys(REPLY, gguf.TokenType.NORMAL),
    "</s>": gguf.TokenType.CONTROL,
}
TOKENS = list(KINDS)

# A token's embedding is the number of words that have been said, as a unit vector.
embeddings = np.zeros((len(TOKENS), WIDTH), np.float32)
output = np.zeros_like(embeddings)
for index, token in enumerate(TOKENS):
    said = REPLY.index(token) + 1 if token in REPLY[:-1] else 0
    embeddings[index, said] = 1
for said, token in enumerate(REPLY):
    output[TOKENS.index(token), said] = 100

writer = gguf.GGUFWriter("model.gguf", "llama")
writer.add_file_type(gguf.LlamaFileType.ALL_F32)
writer.add_context_length(2048)
writer.add_embedding_length(WIDTH)
writer.add_feed_forward_length(WIDTH)
writer.add_block_count(1)
writer.add_head_count(1)
writer.add_head_count_kv(1)
writer.add_layer_norm_rms_eps(1e-5)
writer.add_tokenizer_model("llama")
writer.add_token_list(TOKENS)
writer.add_token_types(list(KINDS.values()))
writer.add_token_scores([0.0] * len(TOKENS))
writer.add_bos_token_id(TOKENS.index("<s>"))
writer.add_eos_token_id(TOKENS.index("</s>"))
writer.add_tensor("token_embd.weight", embeddings)
writer.add_tensor("output.weight", output)
for name in ["output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"]:
    writer.add_tensor(f"{name}.weight", np.ones(WIDTH, np.float32))
for name in ["attn_q", "attn_k", "attn_v", "attn_output", "ffn_gate", "ffn_up", "ffn_down"]:
    writer.add_tensor(f"blk.0.{name}.weight", np.zeros((WIDTH, WIDTH), np.float32))
writer.write_header_to_file()
writer.write_kv_data_to_file()
writer.write_tensors_to_file()
writer.close()
